"""The producer of librdkafka that steps.go describes. It calls the release in the file $LIBRDKAFKA, without a binding."""
import ctypes
import os
import sys
from ctypes import c_char_p, c_int, c_int32, c_size_t, c_void_p

_, bootstrap, name, _, _, target = sys.argv[1:]
library = ctypes.CDLL(os.environ["LIBRDKAFKA"])
PRODUCER, COPY_VALUE, PURGE_QUEUE, LONG_MS = 0, 2, 1, 600_000


def declare(function, result, *arguments):
    return ctypes.CFUNCTYPE(result, *arguments)(("rd_kafka_" + function, library))


new_conf = declare("conf_new", c_void_p)
set_conf = declare("conf_set", c_int, c_void_p, c_char_p, c_char_p, c_char_p, c_size_t)
new_client = declare("new", c_void_p, c_int, c_void_p, c_char_p, c_size_t)
new_topic = declare("topic_new", c_void_p, c_void_p, c_char_p, c_void_p)
produce = declare("produce", c_int, c_void_p, c_int32, c_int, c_char_p, c_size_t, c_char_p, c_size_t, c_void_p)
flush, purge = (declare(f, c_int, c_void_p, c_int) for f in ("flush", "purge"))
begin = declare("begin_transaction", c_void_p, c_void_p)
init, commit, abort = (declare(f, c_void_p, c_void_p, c_int) for f in ("init_transactions", "commit_transaction", "abort_transaction"))
describe = declare("error_string", c_char_p, c_void_p)
is_retriable, requires_abort = (declare(f, c_int, c_void_p) for f in ("error_is_retriable", "error_txn_requires_abort"))


def connect():
    conf, problem = new_conf(), ctypes.create_string_buffer(256)
    settings = {"bootstrap.servers": bootstrap, "client.id": name, "transactional.id": name, "transaction.timeout.ms": str(LONG_MS)}
    for setting, value in settings.items():
        if set_conf(conf, setting.encode(), value.encode(), problem, len(problem)):
            sys.exit(problem.value.decode())
    return new_client(PRODUCER, conf, problem, len(problem)) or sys.exit(problem.value.decode())


def call(function):
    """Returns the first error that is not retriable, or None."""
    while (error := function(producer, LONG_MS)) and is_retriable(error):
        print("error:", describe(error).decode())
    return error


def check(error):
    if error:
        sys.exit(describe(error).decode())


def run(command, value=""):
    """Returns the answer."""
    if command == "abort":
        check(call(abort))
    elif command == "purge":
        while purge(producer, PURGE_QUEUE) or flush(producer, 20):
            pass
    elif produce(topic, 0, COPY_VALUE, value.encode(), len(value), None, 0, None):
        sys.exit("the record was not queued")
    if command == "send":
        flush(producer, LONG_MS)
    elif command == "commit" and (error := call(commit)):
        print("error:", describe(error).decode())
        check(call(abort) if requires_abort(error) else error)
        return "aborted"
    return "ok"


producer, is_open = connect(), False
topic = new_topic(producer, target.encode(), None)
check(call(init))
print("answer: ok")
for line in sys.stdin:
    if not is_open:
        check(begin(producer))
    print(f"answer: {run(*line.split())}")
    is_open = not line.startswith(("commit", "abort"))
