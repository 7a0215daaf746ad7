# For mutual TLS, pass this file after ../values.yaml.
brokers:
  tls: {secretName: kcoord, keys: {certificate: user.crt, key: user.key}, issuerSecretName: kcoord-issuer}
  sasl: {mechanism: "", username: "", secretName: ""}
clients:
  # The brokers trust the same certificates. my-cluster-clients-ca-cert can also have a parent authority, which they do not trust.
  tls: {caSecretName: my-cluster-trustbundle, keys: {ca: clients-ca.crt}}
