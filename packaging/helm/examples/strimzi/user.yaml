# kcoord's account. Strimzi writes its password or certificate into the Secret kcoord.
apiVersion: kafka.strimzi.io/v1
kind: KafkaUser
metadata:
  name: kcoord
  labels: {strimzi.io/cluster: my-cluster}
spec:
  authentication: {type: scram-sha-512} # for mutual TLS: tls
  # These are the rights that `kcoord rights` prints. Remove them if your Kafka resource has no authorization.
  # With allow.everyone.if.no.acl.found=true, they would lock other users out: make kcoord a super user instead.
  authorization:
    type: simple
    acls:
      - resource: {type: topic, name: "*"}
        operations: [Read, DescribeConfigs]
      - resource: {type: group, name: "*"}
        operations: [Read, Delete, DescribeConfigs]
      - resource: {type: transactionalId, name: "*"}
        operations: [Write]
      - resource: {type: cluster}
        operations: [ClusterAction, IdempotentWrite, Describe, DescribeConfigs]
