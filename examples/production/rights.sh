#!/bin/sh
# Grants or revokes all rights that kcoord's account uses. The arguments go to kafka-acls.sh:
#
#   rights.sh --add --bootstrap-server HOST:PORT --command-config admin.properties
#   rights.sh --remove --force --bootstrap-server HOST:PORT --command-config admin.properties
set -eu

change() { kafka-acls.sh --allow-principal User:kcoord "$@"; }

change "$@" --topic '*' --operation Read --operation DescribeConfigs
change "$@" --group '*' --operation Read --operation Delete --operation DescribeConfigs
change "$@" --transactional-id '*' --operation Write
change "$@" --cluster --operation ClusterAction --operation IdempotentWrite --operation Describe --operation DescribeConfigs
