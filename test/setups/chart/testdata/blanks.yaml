# Helm removes a key without a value, instead of using its default.
upstream: kafka:9092
image: {tag: , pullSecrets: }
settings:
brokers: {tls: {enabled: , secretName: }, sasl: {mechanism: }}
clients: {tls: {secretName: }}
quorum: {clusterId: , tls: {secretName: }}
admin: {tokensSecretName: }
storage: {className: }
resources:
nodeSelector:
affinity:
podLabels:
podAnnotations:
extraEnv:
serviceMonitor: {enabled: true, labels: }
prometheusRule: {enabled: true, labels: }
fullnameOverride:
