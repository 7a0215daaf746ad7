"""usage: copy_app.py aiokafka|librdkafka ADDRESS GROUP defaults|early-commits|manual

Copies GROUP-in to GROUP-out in transactions that name no member. After a failure, it goes on to the next records.
With early-commits, the consumer auto-commits the records of a transaction before that ends. With manual, it never auto-commits."""
import asyncio
import signal
import sys
import time

library, address, group, commits = sys.argv[1:]
settings = {"defaults": {}, "early-commits": {"auto.commit.interval.ms": 100}, "manual": {"enable.auto.commit": False}}[commits]
commits_early = commits == "early-commits"
PARTITIONS = 3
stopped = False


def stop(*_):
    global stopped
    stopped = True


def fail(records, error):
    global commits_early
    commits_early = False  # kcoord refuses further auto-commits
    for _ in records:
        print("a record was not copied:", repr(error), flush=True)


def report_position(partition):
    print("the consumer has a position in partition", partition, flush=True)


async def with_aiokafka():
    from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, TopicPartition

    async def report_positions():
        for partition in range(PARTITIONS):
            await consumer.position(TopicPartition(group + "-in", partition))
            report_position(partition)

    consumer = AIOKafkaConsumer(
        group + "-in", bootstrap_servers=address, group_id=group, **{name.replace(".", "_"): value for name, value in settings.items()}
    )
    producer = AIOKafkaProducer(bootstrap_servers=address, transactional_id=group)
    await producer.start()
    await consumer.start()
    reporting = asyncio.create_task(report_positions())
    while not stopped:
        polled = await consumer.getmany(timeout_ms=100)
        records = [record for some in polled.values() for record in some]
        if not records:
            continue
        ends = {p: some[-1].offset + 1 for p, some in polled.items()}
        try:
            await producer.begin_transaction()
            for record in records:
                await producer.send_and_wait(group + "-out", record.value)
            while commits_early and {p: await consumer.committed(p) for p in ends} != ends:
                await asyncio.sleep(0.1)
            await producer.send_offsets_to_transaction(ends, group)
            await producer.commit_transaction()
        except Exception as error:  # the producer is unusable now, and its transaction stays open
            fail(records, error)
    reporting.cancel()
    await consumer.stop()


def with_librdkafka():
    from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

    consumer = Consumer({"bootstrap.servers": address, "group.id": group} | settings)
    producer = Producer({"bootstrap.servers": address, "transactional.id": group})
    producer.init_transactions()
    starting = [TopicPartition(group + "-in", p) for p in range(PARTITIONS)]
    consumer.assign(starting)
    while not stopped:
        while starting and consumer.get_watermark_offsets(starting[-1], cached=True)[1] >= 0:  # the first fetch has returned
            report_position(starting.pop().partition)
        records = [record for record in consumer.consume(100, 0.1) if not record.error()]
        if not records:
            continue
        producer.begin_transaction()
        try:
            for record in records:
                producer.produce(group + "-out", record.value())
            producer.flush()
            positions = [p for p in consumer.position(consumer.assignment()) if p.offset >= 0]
            while commits_early and [p.offset for p in consumer.committed(positions)] != [p.offset for p in positions]:
                time.sleep(0.1)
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
