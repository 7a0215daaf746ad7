"""The admin client and the plain producer of aiokafka. createTopic and useAdmin in rebalance_test.go describe the steps."""
import asyncio
import sys

from aiokafka import AIOKafkaProducer
from aiokafka.admin import AIOKafkaAdminClient, NewTopic


async def main(step, address, name):
    admin = AIOKafkaAdminClient(bootstrap_servers=address)
    await admin.start()
    if step == "create":
        await admin.create_topics([NewTopic(name, 4, 1)])
        await admin.close()
        return
    async with AIOKafkaProducer(bootstrap_servers=address) as producer:
        await asyncio.gather(*[await producer.send(name, b"x", partition=i % 4) for i in range(100)])
    assert [g[0] for g in await admin.list_consumer_groups()].count(name) == 1
    offsets = await admin.list_consumer_group_offsets(name)
    await admin.close()
    print("sum of offsets", sum(o.offset for o in offsets.values()))


asyncio.run(main(*sys.argv[1:]))
