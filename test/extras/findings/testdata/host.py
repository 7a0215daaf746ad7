"""Runs consumers of librdkafka in one process. host_test.go describes the commands."""

import sys
from threading import Event, Thread

from confluent_kafka import Consumer, TopicPartition

instances = {}


def read(consumer, stopping):
    while not stopping.is_set():
        consumer.consume(1000, 2)
    consumer.close()


def start(name, program, topics, *settings):
    consumer = Consumer(dict(setting.split("=", 1) for setting in settings))
    if program == "subscribe":
        consumer.subscribe(topics.split(","))
    else:
        for topic in topics.split(","):
            partitions = consumer.list_topics(topic).topics[topic].partitions
            consumer.incremental_assign([TopicPartition(topic, p) for p in partitions])
    stopping = Event()
    thread = Thread(target=read, args=(consumer, stopping))
    thread.start()
    instances[name] = thread, stopping


def stop(name):
    thread, stopping = instances.pop(name)
    stopping.set()
    thread.join()


def execute(number, command, *args):
    result = "failed"
    try:
        {"start": start, "stop": stop}[command](*args)
        result = "ok"
    finally:
        sys.stdout.write(f"result {number}: {result}\n")
        sys.stdout.flush()


for line in sys.stdin:
    Thread(target=execute, args=line.rstrip("\n").split("\t")).start()
