"""Aborts a transaction of librdkafka while a record is in flight, and then commits another.

Arguments: bootstrap servers, and the topic, which is also the transactional id. Each step waits for a line of input.
"""
import sys
from collections.abc import Iterator
from contextlib import contextmanager

from confluent_kafka import Producer

bootstrap, topic = sys.argv[1:]
producer = Producer({
    "bootstrap.servers": bootstrap, "transactional.id": topic, "transaction.timeout.ms": 600_000, "linger.ms": 0,
    "retry.backoff.ms": 2000, "retry.backoff.max.ms": 2000,  # so that the abort comes before the retry
})


@contextmanager
def step(name: str) -> Iterator[None]:
    input()
    yield
    print(f"done: {name}", flush=True)


with step("write"):
    producer.init_transactions()
    producer.begin_transaction()
    producer.produce(topic, b"aborted")
    producer.flush()
with step("send"):
    producer.produce(topic, b"late")
with step("abort"):
    producer.abort_transaction()
with step("commit"):
    producer.begin_transaction()
    producer.produce(topic, b"committed")
    producer.commit_transaction()
