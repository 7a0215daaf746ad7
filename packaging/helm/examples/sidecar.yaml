# Three new brokers in the namespace kafka, each with kcoord as a sidecar. The sidecars are one quorum, and all of them vote.
# Kafka's controllers run elsewhere. It needs Kubernetes 1.29 or later.
#
# Adapt the images and the broker's settings. The brokers get the ids 100 to 102. Create the Secret kcoord-quorum with
# tls.crt, tls.key and ca.crt for *.coordinator.kafka.svc.cluster.local. Then choose:
#
#   - To join an existing cluster, give the listeners the same names as on its brokers. When the pods are ready, move the
#     internal topics with: kubectl -n kafka exec -it coordinator-0 -c kcoord -- /kcoord place-topics
#   - If these are the only brokers, delete KAFKA_CORDONED_LOG_DIRS, and raise their storage and the pod's
#     terminationGracePeriodSeconds.
#
# A rolling update cannot add these sidecars to running brokers, because the first start of the quorum needs all pods.
# An update waits only 30 s for each broker, even if the replicas are not in sync yet. For more safety, set
# updateStrategy: {type: OnDelete}, delete one pod at a time, and run kcoord wait in the new pod before you delete the next.
#
# A broker stops if its sidecar is down for about 8 s. The kubelet restarts both, but after repeated failures it waits up
# to five minutes for each. Delete the pod to end that wait. A sidecar that is cut off from a working quorum counts as down.
apiVersion: v1
kind: ConfigMap
metadata: {name: kcoord, namespace: kafka}
data:
  kcoord.yaml: |
    upstream: 127.0.0.1:19092
    # The brokers verify transactions on the listener between brokers, so it also passes through kcoord.
    listeners: CLIENT://0.0.0.0:9092,INTERNAL://0.0.0.0:9091
    listener.security.protocol.map: CLIENT:PLAINTEXT,INTERNAL:PLAINTEXT
    listener.name.internal.upstream: 127.0.0.1:19091
    # Remove these two lines when kcoord check passes. Until then, a new group could get two coordinators.
    broker.groups: .*
    broker.transactional.ids: .*
    shutdown.timeout.ms: 2000 # /livez answers during this time, although kcoord accepts no clients
    quorum.listen: 0.0.0.0:9096
    quorum.bootstrap.servers: coordinator-0.coordinator.kafka.svc.cluster.local:9096,coordinator-1.coordinator.kafka.svc.cluster.local:9096,coordinator-2.coordinator.kafka.svc.cluster.local:9096
    quorum.auto.join.enable: true
    quorum.fetch.timeout.ms: 1000 # a busy broker must not cause elections
    quorum.ssl.keystore.location: /etc/kcoord-secrets/quorum/tls.crt
    quorum.ssl.key.location: /etc/kcoord-secrets/quorum/tls.key
    quorum.ssl.truststore.location: /etc/kcoord-secrets/quorum/ca.crt
---
# Clients can bootstrap from any broker of the cluster, or from coordinator.kafka.svc.cluster.local:9092.
apiVersion: v1
kind: Service
metadata: {name: coordinator, namespace: kafka}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # the nodes must find each other before they can be ready
  selector: {app: coordinator}
  ports: [{name: client, port: 9092}, {name: internal, port: 9091}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: coordinator, namespace: kafka}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: coordinator}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: coordinator, namespace: kafka}
spec:
  serviceName: coordinator
  replicas: 3
  podManagementPolicy: Parallel # no pod can be ready before a majority runs
  selector: {matchLabels: {app: coordinator}}
  template:
    metadata: {labels: {app: coordinator}}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 60
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000 # the user of Kafka's image
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch # otherwise each start changes the group of all the broker's files
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: coordinator}}}
      initContainers:
        - name: format
          image: &image kcoord:VERSION
          args: [storage, format, --auto, --cluster-id, kafka-sidecars]
          env: &env
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: KCOORD_CONFIG, value: /etc/kcoord/kcoord.yaml}
            - name: KCOORD_ADVERTISED_LISTENERS
              value: &advertised CLIENT://$(POD_NAME).coordinator.kafka.svc.cluster.local:9092,INTERNAL://$(POD_NAME).coordinator.kafka.svc.cluster.local:9091
            - {name: KCOORD_QUORUM_ADVERTISE, value: "$(POD_NAME).coordinator.kafka.svc.cluster.local:9096"}
          volumeMounts: &mounts
            - {name: kcoord, mountPath: /var/lib/kcoord}
            - {name: config, mountPath: /etc/kcoord, readOnly: true}
            - {name: quorum, mountPath: /etc/kcoord-secrets/quorum, readOnly: true}
          securityContext: &security
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
        - name: kcoord
          restartPolicy: Always # a sidecar: it starts before the broker, and stops after it
          image: *image
          args: [serve]
          env: *env
          volumeMounts: *mounts
          securityContext: *security
          resources: {requests: {cpu: 500m, memory: 1Gi}, limits: {memory: 1Gi}}
          startupProbe: {httpGet: {path: /livez, port: 9095}, periodSeconds: 2, failureThreshold: 300}
          # Clients wait for a hanging sidecar until it is killed. This probe must fail before the broker's, because the
          # kubelet stops the containers of a pod one after the other.
          livenessProbe:
            httpGet: {path: /livez, port: 9095}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
            terminationGracePeriodSeconds: 2
          readinessProbe: {httpGet: {path: /readyz, port: 9095}, periodSeconds: 2}
      containers:
        - name: broker
          image: apache/kafka:4.4.0
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - name: POD_INDEX
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - {name: KAFKA_NODE_ID, value: "10$(POD_INDEX)"}
            - {name: CLUSTER_ID, value: KAFKA-CLUSTER-ID}
            - {name: KAFKA_PROCESS_ROLES, value: broker}
            - {name: KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS, value: "controllers:9093"}
            - {name: KAFKA_CONTROLLER_LISTENER_NAMES, value: CONTROLLER}
            - {name: KAFKA_LOG_DIRS, value: /var/lib/kafka/data/log}
            - {name: KAFKA_CORDONED_LOG_DIRS, value: "*"} # keeps the partitions of new topics away
            - {name: KAFKA_LISTENER_SECURITY_PROTOCOL_MAP, value: "CLIENT:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT"}
            - {name: KAFKA_INTER_BROKER_LISTENER_NAME, value: INTERNAL}
            # Only the sidecar reaches these listeners, and the broker advertises the sidecar's ports for both.
            - {name: KAFKA_LISTENERS, value: "CLIENT://127.0.0.1:19092,INTERNAL://127.0.0.1:19091"}
            - {name: KAFKA_ADVERTISED_LISTENERS, value: *advertised}
          volumeMounts: [{name: kafka, mountPath: /var/lib/kafka/data}]
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          # Kafka does not notice a dead sidecar, but it moves the leaders away from a broker that shuts down. So this probe
          # asks the sidecar. A startup probe would suspend it. /readyz would cause a loop, because it needs the broker.
          livenessProbe:
            httpGet: {path: /livez, port: 9095}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 4
            # The other replicas fetch through the sidecar. The broker must be gone before replica.lag.time.max.ms (30 s) lets
            # it drop them from the in-sync replicas.
            terminationGracePeriodSeconds: 15
          # Gives a restarted broker 30 s to rejoin the in-sync replicas, before an update or an eviction stops the next
          # one. Raise successThreshold if your brokers need longer.
          readinessProbe: {httpGet: {path: /readyz, port: 9095}, periodSeconds: 2, timeoutSeconds: 2, successThreshold: 16}
      volumes:
        - {name: config, configMap: {name: kcoord}}
        - {name: quorum, secret: {secretName: kcoord-quorum, defaultMode: 288}} # 0440
  volumeClaimTemplates:
    - metadata: {name: kafka}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 20Gi}}}
    - metadata: {name: kcoord}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}}
