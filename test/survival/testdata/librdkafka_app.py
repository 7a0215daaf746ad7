"""The applications of librdkafka. doc.go describes their arguments and output."""
import sys

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition

kind, bootstrap, name, user = sys.argv[1:]
common = {"bootstrap.servers": bootstrap, "client.id": name}
if name.startswith("renamed"):
    common |= {"client.software.name": "billing", "client.software.version": "1.0"}
if user:
    common |= {"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.username": user, "sasl.password": user}
consumer = Consumer(common | {
    "group.id": name, "group.protocol": "consumer" if kind == "consumer" else "classic",
    "enable.auto.commit": False, "auto.offset.reset": "earliest",
})
records = []


def poll():
    """Fills records. A rebalance empties the list, because their partitions may be gone."""
    records.clear()
    while (r := consumer.poll(0.02 if records else 1)) is not None or not records:
        if r is None:
            continue
        if not r.error():
            print("read", r.partition(), r.offset())
            records.append(r)
        elif r.error().fatal():
            raise KafkaException(r.error())
        else:
            print("error:", r.error())


def retry(call, *args):
    while True:
        try:
            return call(*args)
        except KafkaException as e:
            if not e.args[0].retriable():
                raise
            print("error:", e)


def committed():
    """The library passes NOT_COORDINATOR on, so this call can fail whenever a coordinator moves."""
    while True:
        try:
            return consumer.committed(consumer.assignment())
        except KafkaException as e:
            if e.args[0].code() != KafkaError.NOT_COORDINATOR:
                raise
            print("error:", e)


def read():
    while True:
        poll()
        try:
            consumer.commit(asynchronous=False)
            print("committed")
        except KafkaException as e:
            print("error:", e)


def copy():
    producer = Producer(common | {"transactional.id": name})
    retry(producer.init_transactions)
    while True:
        poll()
        ends = {r.partition(): TopicPartition("input", r.partition(), r.offset() + 1) for r in records}
        try:
            producer.begin_transaction()
            for r in records:
                producer.produce(name, f"{r.partition()}:{r.offset()}:", partition=r.partition())
            retry(producer.send_offsets_to_transaction, list(ends.values()), consumer.consumer_group_metadata())
            retry(producer.commit_transaction)
            print("committed")
        except KafkaException as e:
            if not e.args[0].txn_requires_abort():
                raise
            print("error:", e)
            retry(producer.abort_transaction)
            for p in committed():
                consumer.seek(TopicPartition(p.topic, p.partition, max(p.offset, 0)))


consumer.subscribe(["input"], on_revoke=lambda *_: records.clear())
try:
    if kind == "copy":
        copy()
    else:
        read()
finally:
    consumer.close()
