{{- include "kcoord.check" . }}
{{- $name := include "kcoord.name" . }}
{{- $config := include "kcoord.config" . }}
{{- $secrets := include "kcoord.secrets" . | fromYaml }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kcoord.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  podManagementPolicy: Parallel # no pod can be ready before a majority runs
  selector:
    matchLabels: {{- include "kcoord.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (include "kcoord.selector" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      annotations:
        checksum/config: {{ sha256sum $config | quote }} # a change restarts the pods, one at a time
        kubectl.kubernetes.io/default-container: kcoord
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false # variables such as KCOORD_PORT would look like settings
      terminationGracePeriodSeconds: {{ add 20 (div (get (fromYaml $config) "shutdown.timeout.ms") 1000) }}
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      affinity: {{- include "kcoord.affinity" . | nindent 8 }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ eq .Values.spread.zones "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
          labelSelector:
            matchLabels: {{- include "kcoord.selector" . | nindent 14 }}
      {{- range $field := list "nodeSelector" "tolerations" "priorityClassName" }}
      {{- with get $.Values $field }}
      {{ $field }}: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- end }}
      initContainers:
        - name: format
          args: [storage, format, --auto, --cluster-id, {{ .Values.quorum.clusterId | default (print .Release.Namespace "_" $name) | quote }}]
          {{- include "kcoord.container" . | nindent 10 }}
      containers:
        - name: kcoord
          args: [serve{{ if .Values.admin.tokensSecretName }}, --admin, "0.0.0.0:9094"{{ end }}]
          {{- include "kcoord.container" . | nindent 10 }}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: http, containerPort: 9095}
            - {name: quorum, containerPort: 9096}
            {{- if .Values.admin.tokensSecretName }}
            - {name: admin, containerPort: 9094}
            {{- end }}
          startupProbe: {httpGet: {path: /livez, port: http}, periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 300}
          livenessProbe: {httpGet: {path: /livez, port: http}, periodSeconds: 10, timeoutSeconds: 5}
          # All pods fail this probe while the brokers are down, and a Service without ready pods has no name in DNS.
          readinessProbe: {httpGet: {path: /readyz, port: http}, periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 30}
      volumes:
        - {name: config, configMap: {name: {{ $name }}}}
        {{- range $folder, $secret := $secrets }}
        - name: {{ $folder }}
          secret:
            secretName: {{ quote $secret.name }}
            defaultMode: 288 # 0440
            items:
              {{- range $secret.keys }}
              - {key: {{ . }}, path: {{ . }}}
              {{- end }}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources: {requests: {storage: {{ quote .Values.storage.size }}}}
