# Values for clients and brokers with mutual TLS. docs/operate/security.md explains the issuer.
upstream: kafka.kafka.svc:9096
brokers:
  tls:
    enabled: true
    caSecretName: kafka-ca
    secretName: kcoord-account
    issuerSecretName: kcoord-issuer
clients:
  tls:
    secretName: kcoord-server
    caSecretName: clients-ca
