"""Reads a topic for the group of the same name without joining it, and commits every tenth record up to an offset."""
import sys

from confluent_kafka import Consumer, TopicPartition

bootstrap, name, until = sys.argv[1:]
consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": name, "enable.auto.commit": False, "auto.offset.reset": "earliest"})
consumer.assign([TopicPartition(name, 0)])
position = 0
while position < int(until):
    r = consumer.poll(0.1)
    if r is None or r.error():
        continue
    position = r.offset() + 1
    if position % 10 == 0:
        consumer.commit(r, asynchronous=False)
consumer.close()
