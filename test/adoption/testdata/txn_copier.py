"""Copies records exactly once with librdkafka. It aborts after an abortable error, and exits after any other one.

Arguments: bootstrap servers, and the name of its transactional id and group. Its topics are NAME-in and NAME-out.
"""
import sys

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

bootstrap, name = sys.argv[1:]
producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": name})
producer.init_transactions(60)
consumer = Consumer({
    "bootstrap.servers": bootstrap, "group.id": name, "isolation.level": "read_committed", "enable.auto.commit": False,
    "auto.offset.reset": "earliest", "heartbeat.interval.ms": 500,
})
consumer.subscribe([name + "-in"])
while True:
    records = [r for r in consumer.consume(100, 0.1) if not r.error()]
    if not records:
        continue
    producer.begin_transaction()
    try:
        for r in records:
            producer.produce(name + "-out", f"{r.partition()}:{r.offset()}:librdkafka".encode(), partition=r.partition())
        ends = {r.partition(): r.offset() + 1 for r in records}
        offsets = [TopicPartition(name + "-in", partition, end) for partition, end in ends.items()]
        producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata(), 60)
        producer.commit_transaction(60)
        print("committed", flush=True)
    except KafkaException as e:
        print("aborting:", e, flush=True)
        producer.abort_transaction(60)  # raises after a fatal error
        assigned = {p.partition for p in consumer.assignment()}
        for partition, first in {r.partition(): r.offset() for r in reversed(records)}.items():
            if partition in assigned:
                consumer.seek(TopicPartition(name + "-in", partition, first))
