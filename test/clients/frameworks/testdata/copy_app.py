"""usage: copy_app.py aiokafka|librdkafka ADDRESS GROUP auto-commit|manual

Copies GROUP-in to GROUP-out in transactions that name no member. After a failure, it goes on to the next records."""
import asyncio
import signal
import sys
import time

library, address, group, commits = sys.argv[1:]
auto_commits = commits == "auto-commit"
WORK = 0.5 if auto_commits else 0  # seconds; several auto-commits come before a transaction ends
stopped = False


def stop(*_):
    global stopped
    stopped = True


def fail(records, error):
    for _ in records:
        print("a record was not copied:", repr(error), flush=True)


async def with_aiokafka():
    from aiokafka import AIOKafkaConsumer, AIOKafkaProducer

    consumer = AIOKafkaConsumer(
        group + "-in", bootstrap_servers=address, group_id=group, auto_offset_reset="earliest",
        enable_auto_commit=auto_commits, auto_commit_interval_ms=100, isolation_level="read_committed",
    )
    producer = AIOKafkaProducer(bootstrap_servers=address, transactional_id=group)
    await producer.start()
    await consumer.start()
    while not stopped:
        polled = await consumer.getmany(timeout_ms=100)
        records = [record for some in polled.values() for record in some]
        if not records:
            continue
        try:
            await producer.begin_transaction()
            for record in records:
                await producer.send_and_wait(group + "-out", record.value)
            await asyncio.sleep(WORK)
            await producer.send_offsets_to_transaction({p: some[-1].offset + 1 for p, some in polled.items()}, group)
            await producer.commit_transaction()
        except Exception as error:  # the producer is unusable now, and its transaction stays open
            fail(records, error)
    await consumer.stop()


def with_librdkafka():
    from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

    consumer = Consumer({
        "bootstrap.servers": address, "group.id": group, "auto.offset.reset": "earliest",
        "enable.auto.commit": auto_commits, "auto.commit.interval.ms": 100,
    })
    producer = Producer({"bootstrap.servers": address, "transactional.id": group})
    producer.init_transactions()
    consumer.assign([TopicPartition(group + "-in", p) for p in range(3)])
    while not stopped:
        records = [record for record in consumer.consume(100, 0.1) if not record.error()]
        if not records:
            continue
        producer.begin_transaction()
        try:
            for record in records:
                producer.produce(group + "-out", record.value())
            producer.flush()
            time.sleep(WORK)
            positions = [p for p in consumer.position(consumer.assignment()) if p.offset >= 0]
            producer.send_offsets_to_transaction(positions, consumer.consumer_group_metadata())
            producer.commit_transaction()
        except KafkaException as error:
            producer.abort_transaction()
            fail(records, error)
    consumer.close()


signal.signal(signal.SIGTERM, stop)
if library == "aiokafka":
    asyncio.run(with_aiokafka())
else:
    with_librdkafka()
