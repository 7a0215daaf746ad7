"""The applications of kafka-python. apps.go describes their arguments and output."""
import sys

from kafka import KafkaConsumer, KafkaProducer, OffsetAndMetadata
from kafka.errors import CommitFailedError, KafkaConnectionError, KafkaError, ProducerFencedError
from kafka.net.compat import KafkaNetClient

kind, bootstrap, name, user, source, target = sys.argv[1:]
common = {"bootstrap_servers": bootstrap.split(","), "client_id": name}
if user:
    common |= {"security_protocol": "SASL_PLAINTEXT", "sasl_mechanism": "PLAIN", "sasl_plain_username": user, "sasl_plain_password": user}
consumer = KafkaConsumer(source, **common, group_id=name, enable_auto_commit=False, auto_offset_reset="earliest", isolation_level="read_committed")


def poll():
    """Waits long, like the consumer's iterator. A poll that times out during a join can lose the assignment, also with Kafka alone."""
    while True:
        batches = consumer.poll(timeout_ms=300_000)
        for records in batches.values():
            for r in records:
                print("read", r.partition, r.offset)
        if batches:
            return batches


def read():
    while True:
        poll()
        try:
            consumer.commit()
            print("committed")
        except CommitFailedError as e:
            print("error:", repr(e))


def await_ready(client, node, timeout_ms, original=KafkaNetClient.await_ready):
    """Returns False for a failed connection, as the producer expects. After an exception it drops its request, and hangs forever."""
    try:
        return original(client, node, timeout_ms)
    except KafkaConnectionError:
        return False


def copy():
    KafkaNetClient.await_ready = await_ready
    producer = KafkaProducer(**common, transactional_id=name)
    producer.init_transactions()
    while True:
        batches = poll()
        ends = {p: OffsetAndMetadata(records[-1].offset + 1, "", -1) for p, records in batches.items()}
        try:
            producer.begin_transaction()
            for records in batches.values():
                for r in records:
                    producer.send(target, f"{r.partition}:{r.offset}:".encode(), partition=r.partition)
            producer.send_offsets_to_transaction(ends, consumer.group_metadata())
            producer.commit_transaction()
            print("committed")
        except ProducerFencedError:
            raise
        except KafkaError as e:
            print("error:", repr(e))
            producer.abort_transaction()  # raises after a fatal error
            for p in consumer.assignment() & batches.keys():
                consumer.seek(p, batches[p][0].offset)


try:
    if kind == "copy":
        copy()
    else:
        read()
finally:
    consumer.close()
