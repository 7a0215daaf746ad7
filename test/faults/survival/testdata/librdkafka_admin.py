"""The admin client and the plain producer of librdkafka. createTopic and useAdmin in rebalance_test.go describe the steps."""
import sys

from confluent_kafka import ConsumerGroupTopicPartitions, Producer
from confluent_kafka.admin import AdminClient, NewTopic

step, address, name = sys.argv[1:]
admin = AdminClient({"bootstrap.servers": address})
if step == "create":
    admin.create_topics([NewTopic(name, 4, 1)])[name].result(60)
    sys.exit()
producer, errors = Producer({"bootstrap.servers": address}), []
for i in range(100):
    producer.produce(name, "x", partition=i % 4, on_delivery=lambda error, _: errors.append(error))
assert producer.flush(60) == 0 and not any(errors), errors
assert [g.group_id for g in admin.list_consumer_groups().result(60).valid].count(name) == 1
offsets = admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(name)])[name].result(60)
print("sum of offsets", sum(p.offset for p in offsets.topic_partitions))
