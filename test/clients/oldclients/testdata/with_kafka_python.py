"""kafka-python with the protocol of an old Kafka. Arguments: ADDRESS NAME USER KAFKA-VERSION."""

import sys

from kafka import KafkaConsumer, KafkaProducer

from steps import address, name, run, user

common = {"bootstrap_servers": address, "client_id": name, "api_version": tuple(map(int, sys.argv[4].split(".")))}
if user:
    common.update(security_protocol="SASL_PLAINTEXT", sasl_mechanism="PLAIN", sasl_plain_username=user, sasl_plain_password=user)


def produce(records, is_compressed):
    producer = KafkaProducer(acks=1, linger_ms=20, retries=600, compression_type="snappy" if is_compressed else None, **common)
    for result in [producer.send(name, key=key, value=value) for key, value in records]:
        result.get()
    producer.close()


def consume(count):
    consumer = KafkaConsumer(name, group_id=name, auto_offset_reset="earliest", enable_auto_commit=False,
                             max_partition_fetch_bytes=2000, session_timeout_ms=30000, **common)
    received = []
    while len(received) < count:
        for records in consumer.poll(timeout_ms=500).values():
            received += [(r.key, r.value) for r in records]
    consumer.commit()
    consumer.close()
    return received


run(produce, consume)
