"""The plain consumer of librdkafka 1.9. apps.go describes its arguments and output.

The binding of that release needs an old Python, so this program calls the library in the file $LIBRDKAFKA itself.
"""
import ctypes
import os
import sys
from ctypes import POINTER, c_char_p, c_int, c_int32, c_int64, c_size_t, c_void_p

_, bootstrap, name, _, source, _ = sys.argv[1:]
library = ctypes.CDLL(os.environ["LIBRDKAFKA"])
CONSUMER, ANY_PARTITION = 1, -1


class Record(ctypes.Structure):
    """The first fields of rd_kafka_message_t."""

    _fields_ = [
        ("err", c_int), ("rkt", c_void_p), ("partition", c_int32), ("payload", c_void_p), ("len", c_size_t),
        ("key", c_void_p), ("key_len", c_size_t), ("offset", c_int64),
    ]


def declare(function, result, *arguments):
    return ctypes.CFUNCTYPE(result, *arguments)(("rd_kafka_" + function, library))


new_conf = declare("conf_new", c_void_p)
set_conf = declare("conf_set", c_int, c_void_p, c_char_p, c_char_p, c_char_p, c_size_t)
new_client = declare("new", c_void_p, c_int, c_void_p, c_char_p, c_size_t)
join_queues = declare("poll_set_consumer", c_int, c_void_p)
new_list = declare("topic_partition_list_new", c_void_p, c_int)
add_to_list = declare("topic_partition_list_add", c_void_p, c_void_p, c_char_p, c_int32)
subscribe = declare("subscribe", c_int, c_void_p, c_void_p)
poll = declare("consumer_poll", POINTER(Record), c_void_p, c_int)
commit = declare("commit_message", c_int, c_void_p, POINTER(Record), c_int)
release = declare("message_destroy", None, POINTER(Record))
describe = declare("err2str", c_char_p, c_int)


def connect():
    conf, problem = new_conf(), ctypes.create_string_buffer(256)
    settings = {
        "bootstrap.servers": bootstrap, "client.id": name, "group.id": name,
        "enable.auto.commit": "false", "auto.offset.reset": "earliest", "isolation.level": "read_committed",
    }
    for setting, value in settings.items():
        if set_conf(conf, setting.encode(), value.encode(), problem, len(problem)):
            sys.exit(problem.value.decode())
    return new_client(CONSUMER, conf, problem, len(problem)) or sys.exit(problem.value.decode())


consumer, topics = connect(), new_list(1)
add_to_list(topics, source.encode(), ANY_PARTITION)
if code := join_queues(consumer) or subscribe(consumer, topics):
    sys.exit(describe(code).decode())
while True:
    if not (record := poll(consumer, 1000)):
        continue
    if not (code := record.contents.err):
        print("read", record.contents.partition, record.contents.offset)
        code = commit(consumer, record, False)
    print(f"error: {describe(code).decode()}" if code else f"committed {record.contents.partition}")
    release(record)
