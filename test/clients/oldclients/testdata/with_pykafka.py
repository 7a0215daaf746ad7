"""pykafka with the protocol of Kafka 0.9. It has no SASL."""

import time

from pykafka import KafkaClient
from pykafka.common import CompressionType, OffsetType
from pykafka.exceptions import UnknownTopicOrPartition

from steps import address, name, run

client = KafkaClient(hosts=address, broker_version="0.9.0")


def topic():
    while True:
        try:
            return client.topics[name.encode()]
        except UnknownTopicOrPartition:  # the broker is still creating it
            time.sleep(0.2)


def produce(records, is_compressed):
    codec = CompressionType.GZIP if is_compressed else CompressionType.NONE
    with topic().get_producer(required_acks=1, linger_ms=20, max_retries=600, compression=codec, delivery_reports=True) as producer:
        for key, value in records:
            producer.produce(value, partition_key=key)
        for _ in records:
            _, error = producer.get_delivery_report()
            if error is not None:
                raise error


def consume(count):
    consumer = topic().get_simple_consumer(consumer_group=name.encode(), auto_offset_reset=OffsetType.EARLIEST,
                                           auto_commit_enable=False, fetch_message_max_bytes=4000)
    records = [consumer.consume() for _ in range(count)]
    consumer.commit_offsets()
    consumer.stop()
    return [(r.partition_key, r.value) for r in records]


run(produce, consume)
