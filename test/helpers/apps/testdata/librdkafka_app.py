"""The applications of librdkafka. apps.go describes their arguments and output."""
import faulthandler
import math
import random
import signal
import sys
import time
from concurrent.futures import ThreadPoolExecutor, wait

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition

kind, bootstrap, name, user, source, target, *pairs = sys.argv[1:]


def settings(prefix):
    """Returns the settings that have a prefix, without it."""
    return dict(pair.removeprefix(prefix).split("=", 1) for pair in pairs if pair.startswith(prefix))


common = {"bootstrap.servers": bootstrap, "client.id": name} | settings("common.")
if user:
    common |= {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.username": user, "sasl.password": user}
creates_new_clients = settings("app.").get("new.clients") == "true"
keeps_own_position = settings("app.").get("own.position") == "true"
seed = settings("app.").get("seed")
most_records = 25 if seed else math.inf
records = []


def forget(_, revoked):
    partitions = {p.partition for p in revoked}
    records[:] = [r for r in records if r.partition() not in partitions]


def poll(consumer):
    """Fills records. A rebalance removes those of the revoked partitions.

    If the assignment changes while librdkafka waits for a pending offset, it concludes that the partition has no offset.
    That happens with both protocols, and also with Kafka alone. With auto.offset.reset=error, this function raises then.
    """
    records.clear()
    while len(records) < most_records and (r := consumer.poll(0.02 if records else 1)) is not None:
        if not r.error():
            if not seed:
                print("read", r.partition(), r.offset())
            records.append(r)
        elif r.error().fatal() or r.error().code() == KafkaError._AUTO_OFFSET_RESET:
            raise KafkaException(r.error())
        else:
            print("error:", r.error())
    return records


def with_retries(method, *args):
    while True:
        try:
            return method(*args)
        except KafkaException as e:
            if not e.args[0].retriable():
                raise
            print("error:", e)


def with_timeout(method, *args):
    """Enforces the timeout, which librdkafka can ignore in send_offsets_to_transaction.

    librdkafka discards its brokers when all are down, but keeps one of them as the group's coordinator. The call then
    waits for that broker, and sends no request. The consumer's heartbeats continue, so it keeps its partitions.
    """
    pool = ThreadPoolExecutor(1)
    seconds = 15 if method.__name__ == "send_offsets_to_transaction" else 20
    result = pool.submit(method, *args, seconds)
    pool.shutdown(wait=False)
    if not wait([result], seconds + 10).done:  # a request that starts just in time can take socket.timeout.ms longer
        raise KafkaException(KafkaError(KafkaError._TIMED_OUT, f"{method.__name__} ignored its timeout"))
    result.result()


def once(method, *args):
    method(*args, 60)


if creates_new_clients:
    call = with_timeout
elif settings("app.").get("no.retries") == "true":
    call = once
else:
    call = with_retries


def committed(consumer):
    """The library passes NOT_COORDINATOR on, so this call can fail whenever a coordinator moves."""
    while partitions := consumer.assignment():
        try:
            return consumer.committed(partitions, timeout=15 if creates_new_clients else -1)
        except KafkaException as e:
            if e.args[0].code() != KafkaError.NOT_COORDINATOR:
                raise
            print("error:", e)
    return []


def read(consumer):
    while True:
        if not poll(consumer):
            continue
        try:
            consumer.commit(asynchronous=False)
            print("committed")
        except KafkaException as e:
            print("error:", e)


def try_commit(consumer, producer):
    """Copies the records in one transaction. Returns False if the caller must abort it."""
    ends = {r.partition(): TopicPartition(source, r.partition(), r.offset() + 1) for r in records}
    try:
        producer.begin_transaction()
        for r in records:
            producer.produce(target, f"{r.partition()}:{r.offset()}:{name}", partition=r.partition())
        if seed and random.randrange(4) == 0:
            time.sleep(random.random() / 50)  # the records may still be in flight
            return False
        call(producer.send_offsets_to_transaction, list(ends.values()), consumer.consumer_group_metadata())
        call(producer.commit_transaction)
        print("committed")
        return True
    except KafkaException as e:
        if not e.args[0].txn_requires_abort():
            raise
        print("error:", e)
        return False


def rewind(consumer):
    if keeps_own_position:
        for partition, first in {r.partition(): r.offset() for r in reversed(records)}.items():
            consumer.seek(TopicPartition(source, partition, first))
        return
    for p in committed(consumer):
        if p.error:
            raise KafkaException(p.error)
        consumer.seek(TopicPartition(p.topic, p.partition, max(p.offset, 0)))


def copy(consumer, producer):
    """With a seed, it returns after a random time. The application then leaves its group, which causes a rebalance."""
    end = time.monotonic() + random.uniform(8, 33) if seed else math.inf
    while time.monotonic() < end:
        if not poll(consumer) or try_commit(consumer, producer):
            continue
        call(producer.abort_transaction)
        rewind(consumer)


def run_clients():
    if kind == "copy":
        producer = Producer(common | {"transactional.id": name} | settings("producer."))
        call(producer.init_transactions)
    consumer = Consumer(common | {
        "group.id": name, "group.protocol": "consumer" if kind == "consumer" else "classic",
        "enable.auto.commit": False, "auto.offset.reset": "earliest", "isolation.level": "read_committed",
    } | settings("consumer."))
    try:
        consumer.subscribe([source], on_revoke=forget)
        if kind == "copy":
            copy(consumer, producer)
        else:
            read(consumer)
    finally:
        consumer.close()


random.seed(seed)
faulthandler.register(signal.SIGQUIT)  # prints the stack, as Go and Java do
signal.signal(signal.SIGTERM, lambda *_: sys.exit())
while True:
    try:
        run_clients()
    except KafkaException as error:
        if not creates_new_clients:
            raise
        print("error:", error)
        time.sleep(0.2)
