apiVersion: v2
name: kcoord
description: A group and transaction coordinator for Apache Kafka, run as a quorum of gateways
version: 0.9.0-dev
appVersion: 0.9.0-dev
kubeVersion: ">=1.27.0-0"
home: https://github.com/kcoord/kcoord
