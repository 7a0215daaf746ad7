# Three gateways as a static quorum, for Kubernetes 1.28 or later. docs/quorum.md explains what to adapt.
apiVersion: v1
kind: ConfigMap
metadata: {name: kcoord}
data:
  kcoord.yaml: |
    upstream: kafka:9092
    gateway.listen: "*=0.0.0.0:8000"
    gateway.advertise: "*=kcoord:8000"
    quorum.listen: 0.0.0.0:9096
    quorum.voters: 0@kcoord-0.kcoord-nodes:9096,1@kcoord-1.kcoord-nodes:9096,2@kcoord-2.kcoord-nodes:9096
    quorum.ssl.keystore.location: /etc/kcoord-tls/node.pem
    quorum.ssl.truststore.location: /etc/kcoord-tls/ca.pem
---
# For clients. It leads only to ready pods.
apiVersion: v1
kind: Service
metadata: {name: kcoord}
spec:
  clusterIP: None
  selector: {app: kcoord}
  ports: [{name: kafka, port: 9092}]
---
# For the nodes. They must find each other before they can be ready.
apiVersion: v1
kind: Service
metadata: {name: kcoord-nodes}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: kcoord}
  ports: [{name: quorum, port: 9096}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: kcoord}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: kcoord}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: kcoord}
spec:
  serviceName: kcoord-nodes
  replicas: 3
  podManagementPolicy: Parallel # the first pod cannot be ready without a second one
  selector: {matchLabels: {app: kcoord}}
  template:
    metadata: {labels: {app: kcoord}}
    spec:
      securityContext: {fsGroup: 65532}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: kcoord}}}
      initContainers:
        - name: format
          image: &image kcoord:VERSION
          args: [storage, format, --cluster-id, CLUSTER-ID, --no-initial-controllers, --ignore-formatted]
          env: &env
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: KCOORD_CONFIG, value: /etc/kcoord/kcoord.yaml}
            - {name: KCOORD_QUORUM_ADVERTISE, value: "$(POD).kcoord-nodes:9096"}
            - name: KCOORD_QUORUM_NODE_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
          volumeMounts: &mounts
            - {name: data, mountPath: /var/lib/kcoord}
            - {name: config, mountPath: /etc/kcoord}
            - {name: tls, mountPath: /etc/kcoord-tls}
      containers:
        - name: kcoord
          image: *image
          env: *env
          volumeMounts: *mounts
          livenessProbe: {httpGet: {path: /livez, port: 9095}}
          readinessProbe: {httpGet: {path: /readyz, port: 9095}, periodSeconds: 2}
      volumes:
        - {name: config, configMap: {name: kcoord}}
        - {name: tls, secret: {secretName: kcoord-quorum}}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: 10Gi}}
