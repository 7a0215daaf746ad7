# Changes the values that the examples leave alone.
upstream: kafka:9092
replicas: 5
image: {repository: example/kcoord, tag: "1.2", pullPolicy: Always, pullSecrets: [pull]}
settings:
  shutdown: {timeout.ms: 120000}
  offsets.mirror.enable: false
  broker.groups: "connect-.*"
brokers:
  sasl: {mechanism: PLAIN, secretName: account}
clients: {basePort: 20000}
quorum: {clusterId: "123"}
storage: {className: fast, size: 1.5Ti}
resources: {limits: {memory: 4Gi, cpu: 2}}
spread: {nodes: preferred, zones: required}
nodeSelector: {disk: ssd}
tolerations: [{key: kafka, operator: Exists}]
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms: [{matchExpressions: [{key: kafka, operator: Exists}]}]
priorityClassName: system-cluster-critical
podLabels: {team: "7"}
podAnnotations: {note: "true"}
podSecurityContext: {runAsUser: null, runAsGroup: null, fsGroup: null}
extraEnv: [{name: KCOORD_LOG_LEVEL, value: debug}]
extraVolumes: [{name: tmp, emptyDir: {}}]
extraVolumeMounts: [{name: tmp, mountPath: /tmp}]
serviceMonitor: {enabled: true, tokenSecretName: kcoord-prometheus, labels: {release: prometheus}}
prometheusRule: {enabled: true, labels: {release: prometheus}}
fullnameOverride: coordinator
clusterDomain: cluster.test
