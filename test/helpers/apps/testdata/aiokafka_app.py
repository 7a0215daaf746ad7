"""The applications of aiokafka. apps.go describes their arguments and output."""
import asyncio
import signal
import sys

from aiokafka import AIOKafkaConsumer, AIOKafkaProducer, ConsumerRebalanceListener
from aiokafka.errors import CommitFailedError

kind, bootstrap, name, user, source, target = sys.argv[1:]
common = {"bootstrap_servers": bootstrap, "client_id": f"aiokafka-{kind}"}  # kcoord guards ids that begin like the default one
if user:
    common |= {"security_protocol": "SASL_PLAINTEXT", "sasl_plain_username": user, "sasl_plain_password": user}
in_transaction = asyncio.Lock()
terminated = asyncio.Event()


class Listener(ConsumerRebalanceListener):
    """Delays a rebalance until the transaction has ended, because aiokafka does not wait for pending offsets."""

    async def on_partitions_revoked(self, revoked):
        async with in_transaction:
            pass

    async def on_partitions_assigned(self, assigned):
        pass


async def poll(consumer):
    """Returns None after SIGTERM."""
    while not terminated.is_set():
        batches = await consumer.getmany(timeout_ms=1000)
        for records in batches.values():
            for r in records:
                print("read", r.partition, r.offset)
        if batches:
            return batches


async def read(consumer):
    while await poll(consumer):
        try:
            await consumer.commit()
            print("committed")
        except CommitFailedError as e:
            print("error:", repr(e))


async def copy(consumer, producer):
    while batches := await poll(consumer):
        async with in_transaction, producer.transaction():
            for records in batches.values():
                for r in records:
                    await producer.send(target, f"{r.partition}:{r.offset}:".encode(), partition=r.partition)
            await producer.send_offsets_to_transaction({p: records[-1].offset + 1 for p, records in batches.items()}, name)
        print("committed")


async def main():
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, terminated.set)
    consumer = AIOKafkaConsumer(**common, group_id=name, enable_auto_commit=False, auto_offset_reset="earliest", isolation_level="read_committed")
    consumer.subscribe([source], listener=Listener())
    if kind == "copy":
        async with AIOKafkaProducer(**common, transactional_id=name) as producer, consumer:
            await copy(consumer, producer)
    else:
        async with consumer:
            await read(consumer)


asyncio.run(main())
