# Listeners whose security differs from that of the first one.
upstream: kafka:9093
brokers:
  tls: {enabled: true, caSecretName: kafka-ca, secretName: account, issuerSecretName: issuer}
clients:
  tls: {secretName: server, caSecretName: clients-ca}
listeners:
  plain:
    port: 9192
    basePort: 11000
    upstream: kafka:9092
    brokers: {}
    tls: {}
    external: {domain: office.example.com, brokerIds: [1], spec: {loadBalancerSourceRanges: [192.0.2.0/24]}}
  scram:
    port: 9193
    basePort: 12000
    upstream: kafka:9094
    brokers:
      tls: {enabled: true, caSecretName: kafka-ca}
      sasl: {mechanism: SCRAM-SHA-512, secretName: other-account}
    tls: {secretName: other-server}
    external: {domain: example.com, brokerIds: [0, 1000], annotations: {team: "7"}, spec: {externalTrafficPolicy: Cluster}}
  same: {port: 9194, basePort: 14000}
