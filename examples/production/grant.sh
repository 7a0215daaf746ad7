#!/bin/sh
# Grants kcoord's account all rights that it uses. The arguments go to kafka-acls.sh:
#
#   grant.sh --bootstrap-server HOST:PORT --command-config admin.properties
set -eu

grant() { kafka-acls.sh --add --allow-principal User:kcoord "$@"; }

grant "$@" --topic '*' --operation Read --operation DescribeConfigs
grant "$@" --group '*' --operation Read --operation Delete --operation DescribeConfigs
grant "$@" --transactional-id '*' --operation Write
grant "$@" --cluster --operation ClusterAction --operation IdempotentWrite --operation Describe --operation DescribeConfigs
