"""librdkafka with the protocol of Kafka 0.9, and without ApiVersions. That protocol has no PLAIN."""

from confluent_kafka import Consumer, Producer

from steps import address, name, run

common = {"bootstrap.servers": address, "client.id": name, "api.version.request": False, "broker.version.fallback": "0.9.0.1", "log_level": 0}


def produce(records, is_compressed):
    producer = Producer({**common, "compression.codec": "snappy" if is_compressed else "none", "linger.ms": 20})
    results = []
    for key, value in records:
        producer.produce(name, key=key, value=value, on_delivery=lambda error, _: results.append(error))
    producer.flush()
    assert results == [None] * len(records), results


def consume(count):
    consumer = Consumer({**common, "group.id": name, "auto.offset.reset": "earliest", "enable.auto.commit": False,
                         "enable.auto.offset.store": False, "fetch.message.max.bytes": 2000, "session.timeout.ms": 30000})
    consumer.subscribe([name])
    received = []
    while len(received) < count:
        record = consumer.poll()
        assert not record.error(), record.error()
        received.append((record.key(), record.value()))
        consumer.store_offsets(record)
    consumer.commit(asynchronous=False)
    consumer.close()
    return received


run(produce, consume)
