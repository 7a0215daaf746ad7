"""A busy producer of librdkafka without idempotence, which is the library's default. duplicates_full_test.go runs it.

Its arguments are the bootstrap servers, a topic with three partitions, and the size of a batch. It prints "refreshed" after each
Metadata request that SIGUSR1 has asked for, and "delivered COUNT" now and then. After SIGTERM, it prints "total COUNT" and exits.
"""
import signal
import sys

from confluent_kafka import KafkaException, Producer

bootstrap, topic, batch = sys.argv[1], sys.argv[2], int(sys.argv[3])
producer = Producer({"bootstrap.servers": bootstrap, "batch.num.messages": batch})
signals, sent, delivered = set(), 0, 0
for number in signal.SIGUSR1, signal.SIGTERM:
    signal.signal(number, lambda number, _: signals.add(number))


def on_delivery(error, _):
    global delivered
    if error:
        raise KafkaException(error)
    delivered += 1
    if delivered % (100 * batch) == 0:
        print("delivered", delivered)


while signal.SIGTERM not in signals:
    while len(producer) < 24 * batch:
        producer.produce(topic, str(sent), partition=sent % 3, on_delivery=on_delivery)
        sent += 1
    if signal.SIGUSR1 in signals:
        signals.remove(signal.SIGUSR1)
        producer.list_topics(topic, 60)  # the library does this by itself every five minutes
        print("refreshed")
    producer.poll(0.05)
producer.flush()
print("total", delivered)
