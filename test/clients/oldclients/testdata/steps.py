"""The steps of ../doc.go, for the programs in Python."""

import os
import sys
import traceback

address, name, user = sys.argv[1:4]


def records(start, end):
    return [(b"k%d" % n, b"%d" % n) for n in range(start, end)]


def run(produce, consume):
    """Takes the steps and exits, even if the library's threads still run.

    produce(records, is_compressed) writes pairs of a key and a value. consume(count) returns at least count pairs,
    which it reads as a new member of the group. It commits before it leaves.
    """
    try:
        produce(records(0, 100), False)
        produce(records(100, 200), True)
        received = consume(60)
        produce(records(200, 300), True)
        received += consume(300 - len(received))
        os.write(1, b"".join(b"read %s %s\n" % pair for pair in received))
    except Exception:
        traceback.print_exc()
        os._exit(1)
    os._exit(0)
