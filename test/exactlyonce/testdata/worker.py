"""Copies records between two topics with librdkafka. It often aborts while records are in flight.

Arguments: bootstrap servers, transactional id, seed, a side topic that it ignores, and the group's protocol.
"""
import faulthandler
import random
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor, wait

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Message, Producer, TopicPartition

bootstrap, worker_id, seed, _, protocol = sys.argv[1:]
random.seed(int(seed))
faulthandler.register(signal.SIGQUIT)  # prints the stack, as the other workers do
common = {"bootstrap.servers": bootstrap, "client.id": worker_id, "log_level": 0}
classic = {"session.timeout.ms": 6000, "heartbeat.interval.ms": 500, "partition.assignment.strategy": "range"}


def start_offsets(consumer: Consumer, partitions: list[TopicPartition]) -> list[TopicPartition]:
    committed = consumer.committed(partitions, timeout=15) if partitions else []
    for p in committed:
        if p.error:
            raise KafkaException(p.error)
    return [TopicPartition(p.topic, p.partition, p.offset if p.offset >= 0 else OFFSET_BEGINNING) for p in committed]


def poll(consumer: Consumer) -> list[Message]:
    """Raises an exception if librdkafka has lost a position, so that the worker creates new clients.

    If the assignment changes while librdkafka waits for a pending offset, it concludes that the partition has no offset.
    That happens with both protocols, and also with Kafka alone.
    The test commits an offset for each partition first, so a missing offset is always an error.
    """
    messages = consumer.consume(25, 0.2)
    for m in messages:
        if (error := m.error()) and error.code() == KafkaError._AUTO_OFFSET_RESET:
            raise KafkaException(error)
    return [m for m in messages if not m.error()]


def abort(producer: Producer, consumer: Consumer) -> None:
    producer.abort_transaction(20)
    for p in start_offsets(consumer, consumer.assignment()):
        consumer.seek(p)


def send_offsets(producer: Producer, consumer: Consumer, offsets: list[TopicPartition]) -> None:
    """Enforces the timeout of send_offsets_to_transaction, which librdkafka can ignore.

    librdkafka discards its brokers when all are down, but keeps one of them as the group's coordinator. The call then
    waits for that broker, and sends no request. The consumer's heartbeats continue, so it keeps its partitions.
    """
    pool = ThreadPoolExecutor(1)
    call = pool.submit(producer.send_offsets_to_transaction, offsets, consumer.consumer_group_metadata(), 15)
    pool.shutdown(wait=False)
    if not wait([call], 25).done:  # a request that starts just in time can take socket.timeout.ms longer
        raise KafkaException(KafkaError(KafkaError._TIMED_OUT, "send_offsets_to_transaction ignored its timeout"))
    call.result()


def transact(producer: Producer, consumer: Consumer, records: list[Message]) -> None:
    producer.begin_transaction()
    for r in records:
        producer.produce("output", f"{r.partition()}:{r.offset()}:{worker_id}".encode(), partition=r.partition())
    producer.poll(0)
    if random.randrange(4) == 0:
        time.sleep(random.random() / 50)
        abort(producer, consumer)
        return
    ends = {r.partition(): r.offset() + 1 for r in records}
    offsets = [TopicPartition("input", partition, end) for partition, end in ends.items()]
    try:
        send_offsets(producer, consumer, offsets)
        producer.commit_transaction(20)
        print("committed", flush=True)
    except KafkaException as e:
        if not e.args[0].txn_requires_abort():
            raise
        print("error:", e, flush=True)
        abort(producer, consumer)


def run_clients() -> None:
    """Returns after a random time. The worker then leaves its group, which causes a rebalance."""
    producer = Producer(common | {
        "transactional.id": worker_id, "transaction.timeout.ms": 8000, "linger.ms": 0,
        "socket.timeout.ms": 7000, "message.timeout.ms": 8000,
    })
    producer.init_transactions(20)
    consumer = Consumer(common | {
        "group.id": "copy", "isolation.level": "read_committed", "enable.auto.commit": False,
        "auto.offset.reset": "error", "group.protocol": protocol,
    } | (classic if protocol == "classic" else {}))
    try:
        consumer.subscribe(["input"])
        end = time.monotonic() + random.uniform(8, 33)
        while time.monotonic() < end:
            if records := poll(consumer):
                transact(producer, consumer, records)
    finally:
        consumer.close()


while True:
    try:
        run_clients()
    except KafkaException as error:
        print("error:", error, flush=True)
        time.sleep(0.2)
