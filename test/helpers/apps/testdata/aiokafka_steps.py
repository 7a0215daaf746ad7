"""The producer of aiokafka that steps.go describes."""
import asyncio
import sys

from aiokafka import AIOKafkaProducer
from aiokafka.errors import KafkaError, ProducerFenced

_, bootstrap, name, _, _, target = sys.argv[1:]


async def main():
    producer = AIOKafkaProducer(bootstrap_servers=bootstrap, transactional_id=name, transaction_timeout_ms=600_000)
    await producer.start()
    print("answer: ok")
    is_open = False
    while line := await asyncio.to_thread(sys.stdin.readline):
        command, _, value = line.strip().partition(" ")
        answer = "ok"
        try:
            if not is_open:
                await producer.begin_transaction()
            if value:
                await producer.send_and_wait(target, value.encode())  # a commit ignores failed records
            if command == "commit":
                await producer.commit_transaction()
        except ProducerFenced:
            raise
        except KafkaError as e:
            print("error:", repr(e))
            command, answer = "abort", "aborted"
        if command == "abort":
            await producer.abort_transaction()
        is_open = command == "send"
        print(f"answer: {answer}")


asyncio.run(main())
