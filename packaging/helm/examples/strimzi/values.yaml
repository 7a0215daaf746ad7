# Values for the Strimzi cluster my-cluster with SCRAM. They serve the watch and the gateways.
# The steps: https://github.com/kcoord/kcoord/blob/main/docs/operate/strimzi.md
upstream: my-cluster-kafka-bootstrap:9093
brokers:
  # While Strimzi replaces the authority's key, its Secret has two certificates.
  tls: {enabled: true, caSecretName: my-cluster-cluster-ca-cert, keys: {ca: "*"}}
  sasl: {mechanism: SCRAM-SHA-512, username: kcoord, secretName: kcoord}
clients:
  tls: {secretName: kcoord-server}

# Remove this listener if all clients run inside Kubernetes.
listeners:
  outside:
    port: 9192
    basePort: 20000
    external: {domain: kafka.example.com, brokerIds: [0, 1, 2, 3, 4, 5]}

settings:
  # If your Kafka resource sets these two, copy its values. kcoord cannot change them after its first start.
  offsets.topic.num.partitions: 50
  transaction.state.log.num.partitions: 50
  # These two leave new transactional ids and groups to the brokers.
  broker.transactional.ids: ".*" # remove it in step 6
  broker.groups: ".*" # remove it in step 7
