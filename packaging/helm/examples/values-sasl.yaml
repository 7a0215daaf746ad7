# Values for brokers with SASL_SSL. Clients log in with their own credentials.
upstream: kafka-0.kafka.kafka.svc:9093,kafka-1.kafka.kafka.svc:9093
brokers:
  tls: {enabled: true, caSecretName: kafka-ca}
  sasl: {mechanism: SCRAM-SHA-512, secretName: kcoord-account}
clients:
  tls: {secretName: kcoord-server}
quorum:
  tls: {secretName: kcoord-nodes}
admin:
  tokensSecretName: kcoord-tokens
  tls: {secretName: kcoord-server}
settings:
  offsets.retention.minutes: 20160
  history.max.bytes: 2147483648
serviceMonitor: {enabled: true, tokenSecretName: kcoord-prometheus}
prometheusRule: {enabled: true}
