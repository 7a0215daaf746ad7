# Three brokers in the namespace kafka, each with kcoord as a sidecar. The sidecars are one quorum, and all of them vote,
# so this layout suits three or five brokers. It needs Kubernetes 1.29 or later.
#
# Adapt the images and the broker's settings. The brokers get the ids 0 to 2, so the controllers, which run elsewhere,
# need other ids. Create the Secret kcoord-quorum with tls.crt, tls.key and ca.crt for *.kafka.kafka.svc.cluster.local.
#
# A broker stops if its sidecar is down for about 8 s. The kubelet restarts both, but after repeated failures it waits up
# to five minutes for each. Delete the pod to end that wait.
#
# This file is for new brokers. A rolling update cannot add these sidecars to running brokers, because the first start of
# the quorum needs all pods. For those, see "A sidecar for each broker" in docs/coordinator/sidecar.md, or use the Helm chart.
apiVersion: v1
kind: ConfigMap
metadata: {name: kcoord, namespace: kafka}
data:
  kcoord.yaml: |
    upstream: 127.0.0.1:19092
    shutdown.timeout.ms: 2000 # /livez answers during this time, although kcoord accepts no clients
    quorum.listen: 0.0.0.0:9096
    quorum.bootstrap.servers: kafka-0.kafka.kafka.svc.cluster.local:9096,kafka-1.kafka.kafka.svc.cluster.local:9096,kafka-2.kafka.kafka.svc.cluster.local:9096
    quorum.auto.join.enable: true
    quorum.fetch.timeout.ms: 1000 # a busy broker must not cause elections
    quorum.ssl.keystore.location: /etc/kcoord-secrets/quorum/tls.crt
    quorum.ssl.key.location: /etc/kcoord-secrets/quorum/tls.key
    quorum.ssl.truststore.location: /etc/kcoord-secrets/quorum/ca.crt
---
# Clients bootstrap from kafka.kafka.svc.cluster.local:9092.
apiVersion: v1
kind: Service
metadata: {name: kafka, namespace: kafka}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # the nodes must find each other before they can be ready
  selector: {app: kafka}
  ports: [{name: kafka, port: 9092}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: kafka, namespace: kafka}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app: kafka}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: kafka, namespace: kafka}
spec:
  serviceName: kafka
  replicas: 3
  podManagementPolicy: Parallel # no pod can be ready before a majority runs
  selector: {matchLabels: {app: kafka}}
  template:
    metadata: {labels: {app: kafka}}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 120
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000 # the user of Kafka's image
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch # otherwise each start changes the group of all the broker's files
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {app: kafka}}}
      initContainers:
        - name: format
          image: &image kcoord:VERSION
          args: [storage, format, --auto, --cluster-id, kafka-sidecars]
          env: &env
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: KCOORD_CONFIG, value: /etc/kcoord/kcoord.yaml}
            - {name: KCOORD_ADVERTISE, value: "$(POD_NAME).kafka.kafka.svc.cluster.local:9092"}
            - {name: KCOORD_QUORUM_ADVERTISE, value: "$(POD_NAME).kafka.kafka.svc.cluster.local:9096"}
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
            - name: KAFKA_NODE_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - {name: CLUSTER_ID, value: KAFKA-CLUSTER-ID}
            - {name: KAFKA_PROCESS_ROLES, value: broker}
            - {name: KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS, value: "controllers:9093"}
            - {name: KAFKA_CONTROLLER_LISTENER_NAMES, value: CONTROLLER}
            - {name: KAFKA_LOG_DIRS, value: /var/lib/kafka/data/log}
            - {name: KAFKA_LISTENER_SECURITY_PROTOCOL_MAP, value: "CLIENT:PLAINTEXT,INTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT"}
            - {name: KAFKA_INTER_BROKER_LISTENER_NAME, value: INTERNAL}
            # Only the sidecar reaches the clients' listener, and the broker advertises the sidecar's port for it.
            - {name: KAFKA_LISTENERS, value: "CLIENT://127.0.0.1:19092,INTERNAL://:9091"}
            - name: KAFKA_ADVERTISED_LISTENERS
              value: CLIENT://$(POD_NAME).kafka.kafka.svc.cluster.local:9092,INTERNAL://$(POD_NAME).kafka.kafka.svc.cluster.local:9091
            - {name: KAFKA_TRANSACTION_PARTITION_VERIFICATION_ENABLE, value: "false"}
          volumeMounts: [{name: kafka, mountPath: /var/lib/kafka/data}]
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          # Kafka does not notice a dead sidecar, but it moves the leaders away from a broker that shuts down. So this probe
          # asks the sidecar. A startup probe would suspend it. /readyz would cause a loop, because it needs the broker.
          livenessProbe:
            httpGet: {path: /livez, port: 9095}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 4
          # Gives a restarted broker 30 s to rejoin the in-sync replicas, before an update or an eviction stops the next
          # one. Raise successThreshold if your brokers need longer.
          readinessProbe: {httpGet: {path: /readyz, port: 9095}, periodSeconds: 2, timeoutSeconds: 2, successThreshold: 16}
      volumes:
        - {name: config, configMap: {name: kcoord}}
        - {name: quorum, secret: {secretName: kcoord-quorum, defaultMode: 288}} # 0440
  volumeClaimTemplates:
    - metadata: {name: kafka}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 100Gi}}}
    - metadata: {name: kcoord}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 10Gi}}}
