"""Commits transactions with stale group metadata. zombie_test.go describes the steps."""
import sys

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

bootstrap, source, output = sys.argv[1:]
producer = Producer({"bootstrap.servers": bootstrap, "transactional.id": "zombie"})
producer.init_transactions()


def join():
    consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": "zombie", "group.protocol": "consumer", "enable.auto.commit": False})
    consumer.subscribe([source])
    return consumer


def transact(step, partition, offset, member):
    producer.begin_transaction()
    producer.produce(output, step)
    producer.flush()
    try:
        producer.send_offsets_to_transaction([TopicPartition(source, partition, offset)], member)
        producer.commit_transaction()
    except KafkaException as e:
        print(f"{step}: {e}")
        producer.abort_transaction()


first = join()
while len(first.assignment()) < 3:
    first.poll(0.05)
stale = first.consumer_group_metadata()
second = join()
while not second.assignment():
    first.poll(0.05)
    second.poll(0.05)
kept, moved = first.assignment()[0].partition, second.assignment()[0].partition
transact("moved", moved, 100, stale)
transact("kept", kept, 1, stale)
last = first.consumer_group_metadata()
first.close()
transact("left", kept, 200, last)
transact("successor", moved, 2, second.consumer_group_metadata())
second.close()
