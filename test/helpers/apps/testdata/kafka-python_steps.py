"""The producer of kafka-python that steps.go describes."""
import sys

from kafka import KafkaProducer
from kafka.errors import KafkaError, ProducerFencedError

_, bootstrap, name, _, _, target = sys.argv[1:]
producer = KafkaProducer(
    bootstrap_servers=bootstrap.split(","), client_id=name, transactional_id=name,
    transaction_timeout_ms=600_000, max_block_ms=600_000, delivery_timeout_ms=600_000,
)
producer.init_transactions()
print("answer: ok")
is_open = False
for line in sys.stdin:
    command, _, value = line.strip().partition(" ")
    answer = "ok"
    try:
        if not is_open:
            producer.begin_transaction()
        if value:
            producer.send(target, value.encode()).get()
        if command == "commit":
            producer.commit_transaction()
    except ProducerFencedError:
        raise
    except KafkaError as e:
        print("error:", repr(e))
        command, answer = "abort", "aborted"
    if command == "abort":
        producer.abort_transaction()
    is_open = command == "send"
    print(f"answer: {answer}")
