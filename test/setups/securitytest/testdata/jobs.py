"""Runs jobs with librdkafka. jobs_test.go describes the jobs, and programs_test.go the input and output."""

import os
import sys
import threading

from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition

clients = []  # they stay open until the process exits


def consume(name, source, subscription, protocol, settings, process):
    errors = []
    consumer = Consumer({**settings, "group.id": name, "auto.offset.reset": "earliest", "enable.auto.commit": False,
                         "group.protocol": protocol, "error_cb": errors.append})
    clients.append(consumer)
    consumer.subscribe([subscription])
    while True:
        record = consumer.poll(0.5)
        for error in errors:
            if error.code() == KafkaError._AUTHENTICATION and "Authentication failed" in error.str():
                raise KafkaException(error)
        if record is None:
            continue
        if record.error():
            raise KafkaException(record.error())
        process(consumer, [TopicPartition(source, 0, record.offset() + 1)])
        if record.value() == b"last":
            return


def commit(consumer, offsets):
    """Retries after a lost connection or an election, which librdkafka leaves to the application."""
    elections = (KafkaError.COORDINATOR_LOAD_IN_PROGRESS, KafkaError.NOT_COORDINATOR)
    while True:
        try:
            return consumer.commit(offsets=offsets, asynchronous=False)
        except KafkaException as e:
            if e.args[0].code() not in (KafkaError._TRANSPORT, KafkaError._WAIT_COORD, *elections):
                raise


def copy(name, source, target, subscription, protocol, settings):
    producer = Producer({**settings, "transactional.id": name})
    clients.append(producer)
    producer.init_transactions()

    def transact(consumer, offsets):
        producer.begin_transaction()
        for partition in range(3):
            producer.produce(target, name, partition=partition)
        producer.send_offsets_to_transaction(offsets, consumer.consumer_group_metadata())
        producer.commit_transaction()

    consume(name, source, subscription, protocol, settings, transact)


def run(name, source, target, subscription, protocol, *pairs):
    settings, result = dict(pair.split("=", 1) for pair in pairs), "succeeded"
    try:
        if target:
            copy(name, source, target, subscription, protocol, settings)
        else:
            consume(name, source, subscription, protocol, settings, commit)
    except KafkaException as e:
        result = e
    os.write(1, f"{name} {result}\n".encode())


threads = [threading.Thread(target=run, args=line.split("\t")) for line in sys.stdin.read().splitlines()]
for thread in threads:
    thread.start()
for thread in threads:
    thread.join()
os._exit(0)
