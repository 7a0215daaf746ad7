"""A member of a group. members.go describes its arguments, and journal.go the lines that it writes."""
import select
import sys
import time

from confluent_kafka import Consumer, KafkaException

name, path, subscription, *settings = sys.argv[1:]
journal = open(path, "ab", buffering=0)


def note(event, topic, partition, offset=0):
    journal.write(f"{name} {event} {topic}-{partition} {offset} {time.time_ns() // 1_000_000}\n".encode())


def listener(event):
    return lambda _, partitions: [note(event, p.topic, p.partition) for p in partitions]


consumer = Consumer(dict(setting.split("=", 1) for setting in settings))
consumer.subscribe([subscription], on_assign=listener("assigned"), on_revoke=listener("revoked"), on_lost=listener("lost"))
while not select.select([sys.stdin], [], [], 0)[0]:
    r = consumer.poll(0.1)
    if r is None or r.error():
        continue
    note("read", r.topic(), r.partition(), r.offset())
    try:
        if not consumer.commit(r, asynchronous=False)[0].error:
            note("committed", r.topic(), r.partition(), r.offset() + 1)
    except KafkaException as e:
        print(e, flush=True)
consumer.close()
