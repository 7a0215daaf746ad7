apiVersion: v2
name: kcoord
description: A quorum of kcoord gateways in front of an existing Kafka cluster
version: 0.5.0-dev
appVersion: 0.5.0-dev
kubeVersion: ">=1.27.0-0"
home: https://github.com/kcoord/kcoord
