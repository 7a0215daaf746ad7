"""List the offsets of all groups, and plan a downgrade. This changes nothing.

README.md shows how to generate the modules admin_*.
"""

import argparse
import os
import sys
from collections.abc import Iterator
from pathlib import Path

import grpc

from admin_pb2 import ListGroupsRequest, ListGroupsResponse, ListOffsetsRequest, ListOffsetsResponse
from admin_pb2_grpc import GroupsStub, OffsetsStub
from admin_versions_pb2 import PlanDowngradeRequest, PlanDowngradeResponse
from admin_versions_pb2_grpc import VersionsStub

TOKEN = os.environ.get("KCOORD_TOKEN")
LOGIN = [("authorization", f"Bearer {TOKEN}")] if TOKEN else []
TIMEOUT_SECONDS = 60


def connect(address: str, tls_ca: Path | None) -> grpc.Channel:
    options = [("grpc.max_receive_message_length", 128 << 20)]
    if tls_ca is None:
        return grpc.insecure_channel(address, options)
    return grpc.secure_channel(address, grpc.ssl_channel_credentials(tls_ca.read_bytes()), options)


def print_groups(channel: grpc.Channel) -> None:
    # Without broker=True, a call covers only the groups that kcoord owns.
    request = ListGroupsRequest(broker=True, types=["classic", "consumer", "streams"])  # share groups commit no offsets
    listed: ListGroupsResponse = GroupsStub(channel).ListGroups(request, metadata=LOGIN, timeout=TIMEOUT_SECONDS)
    groups = [*listed.groups, *listed.broker_groups]
    if listed.broker_unknown:
        print(f"Groups of the broker may be missing: {listed.broker_unknown}")
    elif not groups:
        print("There are no groups.")
    for group in groups:
        print(f"Group {group.group} is {group.state}.")
        print_offsets(channel, group.group)


def print_offsets(channel: grpc.Channel, group: str) -> None:
    request = ListOffsetsRequest(group=group, broker=True)
    listed: ListOffsetsResponse = OffsetsStub(channel).ListOffsets(request, metadata=LOGIN, timeout=TIMEOUT_SECONDS)
    for offset in listed.offsets:
        lag = offset.lag if offset.HasField("lag") else "unknown"  # an absent number would read as 0
        print(f"  {offset.topic}-{offset.partition}: offset {offset.offset}, lag {lag}")


def print_downgrade_plan(channel: grpc.Channel, version: str) -> None:
    stream: Iterator[PlanDowngradeResponse] = VersionsStub(channel).PlanDowngrade(
        PlanDowngradeRequest(to=version), metadata=LOGIN, timeout=TIMEOUT_SECONDS
    )
    plan = list(stream)[-1].plan  # the earlier messages report the progress
    if plan.refusal:
        print(f"A downgrade needs force: {plan.refusal}")
    else:
        print(f"A downgrade to {plan.to} needs no force.")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("address", nargs="?", default="127.0.0.1:9094", help="HOST:PORT of the admin API")
    parser.add_argument("--tls-ca", type=Path, help="use TLS, and trust the authority in this PEM file")
    parser.add_argument("--to", default="4.1", help="plan a downgrade to this version (default: %(default)s)")
    args = parser.parse_args()
    try:
        with connect(args.address, args.tls_ca) as channel:
            print_groups(channel)
            print_downgrade_plan(channel, args.to)
    except grpc.RpcError as error:
        sys.exit(f"{error.code().name}: {error.details()}")
    except OSError as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
