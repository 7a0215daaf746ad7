# Values for a watch of brokers with SASL_SSL. A team opens its page with tokens.
watch: true
upstream: kafka-0.kafka.kafka.svc:9093,kafka-1.kafka.kafka.svc:9093
brokers:
  tls: {enabled: true, caSecretName: kafka-ca}
  sasl: {mechanism: SCRAM-SHA-512, secretName: kcoord-account}
admin:
  tokensSecretName: kcoord-tokens
  tls: {secretName: kcoord-server}
serviceMonitor: {enabled: true, tokenSecretName: kcoord-prometheus}
prometheusRule: {enabled: true}
