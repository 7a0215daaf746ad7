# How to install and operate the chart: https://github.com/kcoord/kcoord/blob/main/docs/operate/kubernetes.md
# All Secrets must be in the release's namespace.

# Required: the brokers' bootstrap servers, as HOST:PORT,HOST:PORT. With --set, write each comma as \,
upstream: ""

# With true, the chart runs one `kcoord watch` instead of a quorum of gateways. The values replicas, clients, listeners
# and quorum then do not apply. An installed release cannot change this value.
watch: false

# The number of voters: 1, 3, 5 or 7. Three survive the loss of one, and five the loss of two.
# Before you lower it, read https://github.com/kcoord/kcoord/blob/main/docs/operate/kubernetes.md#shrink
replicas: 3

# The chart refuses to restart the pods while one is not ready. To upgrade anyway, set this to the revision that the
# refusal names. It applies only to that revision, so later upgrades are checked again.
allowUnreadyInRevision: 0

image:
  # Only a tagged release has an image there. See https://github.com/kcoord/kcoord/blob/main/docs/operate/kubernetes.md#get-the-image
  repository: ghcr.io/kcoord/kcoord
  tag: "" # empty: the chart's appVersion
  pullPolicy: IfNotPresent
  pullSecrets: [] # names of Secrets

# All settings: https://github.com/kcoord/kcoord/blob/main/docs/reference/configuration.md
# Further settings, such as `offsets.retention.minutes: 20160`. They go into a ConfigMap,
# so the chart refuses passwords and keys here. Pass those with extraEnv.
# The chart raises quorum.fetch.timeout.ms to 1000, because pods share their nodes. A failover then takes about a second.
settings: {}

# How kcoord connects to the brokers. If the brokers use SASL, clients log in with their own credentials.
brokers:
  tls:
    enabled: false
    caSecretName: "" # a Secret with the brokers' authority; empty: trust the public authorities
    secretName: "" # for mutual TLS: a Secret with the certificate and the key of kcoord's own account
    # The keys in these two Secrets. With ca: "*", kcoord trusts every certificate in the first one.
    keys: {ca: ca.crt, certificate: tls.crt, key: tls.key}
    issuerSecretName: "" # for clients with mutual TLS: a Secret with tls.crt and tls.key of the issuer
  sasl:
    mechanism: "" # PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or AWS_MSK_IAM; for OAUTHBEARER or GSSAPI, also use settings and extraEnv
    secretName: "" # a Secret with username and password of kcoord's own account
    username: "" # if this is set, the Secret needs only the password

# The first listener, on port 9092. Only clients inside Kubernetes can use it.
clients:
  # Broker N gets the port basePort + N.
  basePort: 10000
  tls:
    # A Secret with tls.crt and tls.key turns TLS on. The certificate must name
    # NAME.NAMESPACE.svc.DOMAIN and *.NAME-nodes.NAMESPACE.svc.DOMAIN.
    secretName: ""
    caSecretName: "" # a Secret with an authority; clients then need a certificate from it
    keys: {ca: ca.crt} # the authority's key in that Secret

# Further listeners. A name has up to eight small letters and digits.
listeners: {}
#  outside:
#    port: 9192
#    basePort: 20000
#    # Each of these three replaces the value of the first listener as a whole. Without it, that value applies.
#    # With brokers, also set upstream. An account in brokers only asks for the brokers' addresses, so it needs no ACL.
#    upstream: kafka:9094
#    brokers: {sasl: {mechanism: SCRAM-SHA-512, secretName: kcoord-account}}
#    tls: {secretName: kcoord-outside} # like clients.tls
#    # Gives each pod a load balancer, for clients outside Kubernetes.
#    external:
#      domain: kafka.example.com # pod 0 is NAME-0.kafka.example.com; the certificate must name *.kafka.example.com
#      brokerIds: [0, 1, 2, 3, 4, 5] # clients reach only these brokers, so add an id before you add its broker
#      annotations: {} # of the Services
#      spec: {} # further fields of the Services, such as loadBalancerSourceRanges

quorum:
  # The id of the quorum, not of the Kafka cluster. Empty: NAMESPACE_NAME. Change it only after a restore or a recovery.
  clusterId: ""
  tls:
    # A Secret with tls.crt, tls.key and ca.crt. The certificate must name *.NAME-nodes.NAMESPACE.svc.DOMAIN, and be
    # valid for servers and clients. Empty: the chart generates one for ten years, and keeps it over upgrades.
    # Set it if you deploy with `helm template` or Argo CD, because they would generate a new one each time.
    secretName: ""

# Without tokens, the admin API and the page answer only inside the pod: use kubectl exec or kubectl port-forward.
admin:
  tokensSecretName: "" # a Secret with the key tokens, from `kcoord token create`; opens port 9094
  tls:
    secretName: "" # a Secret with tls.crt and tls.key

# Kubernetes cannot change these two after the installation.
storage:
  className: "" # empty: the default class
  size: 10Gi

# kcoord uses up to a quarter of the memory limit for idle groups and transactional ids. Set no CPU limit, because a
# throttled leader causes elections.
resources:
  requests: {cpu: 500m, memory: 1Gi}
  limits: {memory: 1Gi}

# Each pod gets its own node, and the zones get equal numbers of pods. With required, a pod stays pending until that is
# possible. With preferred, it starts anyway.
spread:
  nodes: required
  zones: preferred
nodeSelector: {}
tolerations: []
affinity: {} # in addition to spread
priorityClassName: ""

serviceAccountName: "" # an existing ServiceAccount, such as one with an IAM role
podLabels: {}
podAnnotations: {}
# fsGroup lets kcoord write its volume and read its Secrets. On OpenShift, set the three ids to null.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

# These apply to both containers.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []

# These two need the Prometheus Operator. Its Prometheus selects them by their labels.
serviceMonitor:
  enabled: false
  # Brokers with TLS, SASL or ACLs need this Secret. Run `kcoord token create read prometheus --file tokens > token`, and put both files
  # into it. If you set admin.tokensSecretName, the file `tokens` in that Secret must list this token.
  tokenSecretName: ""
  labels: {}
prometheusRule:
  enabled: false
  labels: {}

# NAME, the name of the StatefulSet and of the clients' Service. Empty: RELEASE-kcoord, or RELEASE if it contains kcoord.
fullnameOverride: ""
# DOMAIN, the DNS domain of the Kubernetes cluster.
clusterDomain: cluster.local
