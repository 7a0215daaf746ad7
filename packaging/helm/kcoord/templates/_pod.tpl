{{/* The pod template of the StatefulSet. */}}
{{- define "kcoord.pod" -}}
{{- $name := include "kcoord.name" . }}
{{- $config := include "kcoord.config" . }}
{{- $secrets := include "kcoord.secrets" . | fromYaml -}}
metadata:
  labels: {{- merge (include "kcoord.selector" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 4 }}
  annotations:
    checksum/config: {{ sha256sum $config | quote }} # a change restarts the pods, one at a time
    kubectl.kubernetes.io/default-container: kcoord
    {{- with .Values.podAnnotations }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false # variables such as KCOORD_PORT would look like settings
  terminationGracePeriodSeconds: {{ add 20 (div (get (fromYaml $config) "shutdown.timeout.ms") 1000) }}
  securityContext: {{- toYaml .Values.podSecurityContext | nindent 4 }}
  {{- with .Values.image.pullSecrets }}
  imagePullSecrets:
    {{- range . }}
    - name: {{ quote . }}
    {{- end }}
  {{- end }}
  affinity: {{- include "kcoord.affinity" . | nindent 4 }}
  topologySpreadConstraints:
    - topologyKey: topology.kubernetes.io/zone
      maxSkew: 1
      whenUnsatisfiable: {{ eq .Values.spread.zones "required" | ternary "DoNotSchedule" "ScheduleAnyway" }}
      labelSelector:
        matchLabels: {{- include "kcoord.selector" . | nindent 10 }}
  {{- range $field := list "nodeSelector" "tolerations" "priorityClassName" "serviceAccountName" }}
  {{- with get $.Values $field }}
  {{ $field }}: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- end }}
  {{- if not .Values.watch }}
  initContainers:
    - name: format
      args: [storage, format, --auto, --cluster-id, {{ .Values.quorum.clusterId | default (print .Release.Namespace "_" $name) | quote }}]
      {{- include "kcoord.container" . | nindent 6 }}
  {{- end }}
  containers:
    - name: kcoord
      args: [{{ if .Values.watch }}watch{{ else }}serve{{ end }}{{ if .Values.admin.tokensSecretName }}, --admin, "0.0.0.0:9094"{{ end }}]
      {{- include "kcoord.container" . | nindent 6 }}
      ports:
        - {name: http, containerPort: 9095}
        {{- if not .Values.watch }}
        {{- range (include "kcoord.listeners" . | fromJson).all }}
        - {name: {{ quote .name }}, containerPort: {{ int .port }}}
        {{- end }}
        - {name: quorum, containerPort: 9096}
        {{- end }}
        {{- if .Values.admin.tokensSecretName }}
        - {name: admin, containerPort: 9094}
        {{- end }}
      startupProbe: {httpGet: {path: /livez, port: http}, periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 300}
      livenessProbe: {httpGet: {path: /livez, port: http}, periodSeconds: 10, timeoutSeconds: 5}
      {{- if .Values.watch }}
      {{- /* The page must stay in the Service while the brokers are away. */}}
      readinessProbe: {httpGet: {path: /livez, port: http}, periodSeconds: 2, timeoutSeconds: 2}
      {{- else }}
      {{- /* A Service without ready pods has no name in DNS. Older images ignore the query, and need the high threshold. */}}
      readinessProbe: {httpGet: {path: "/readyz?tolerate=broker-outage", port: http}, periodSeconds: 2, timeoutSeconds: 2, failureThreshold: 30}
      {{- end }}
  volumes:
    - {name: config, configMap: {name: {{ $name }}}}
    {{- range $folder, $secret := $secrets }}
    - name: {{ $folder }}
      secret:
        secretName: {{ quote $secret.name }}
        defaultMode: 288 # 0440
        {{- with $secret.files }}
        items:
          {{- range $file, $key := . }}
          - {key: {{ quote $key }}, path: {{ $file }}}
          {{- end }}
        {{- end }}
    {{- end }}
    {{- with .Values.extraVolumes }}{{ toYaml . | nindent 4 }}{{ end }}
{{- end }}

{{/* The fields that both containers share. */}}
{{- define "kcoord.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
env:
  - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
  - {name: KCOORD_CONFIG, value: /etc/kcoord/kcoord.yaml}
  {{- if not .Values.watch }}
  - {name: KCOORD_QUORUM_ADVERTISE, value: "$(POD_NAME).{{ include "kcoord.podDomain" . }}:9096"}
  {{- include "kcoord.advertised" . | nindent 2 }}
  {{- end }}
  {{- with .Values.extraEnv }}{{ toYaml . | nindent 2 }}{{ end }}
volumeMounts:
  - {name: data, mountPath: /var/lib/kcoord}
  - {name: config, mountPath: /etc/kcoord, readOnly: true}
  {{- /* Without subPath, because Kubernetes would not renew such files. */}}
  {{- range $folder, $_ := include "kcoord.secrets" . | fromYaml }}
  - {name: {{ $folder }}, mountPath: /etc/kcoord-secrets/{{ $folder }}, readOnly: true}
  {{- end }}
  {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 2 }}{{ end }}
resources: {{- toYaml .Values.resources | nindent 2 }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}

{{/* The user's affinity, with one more term that keeps the pods on different nodes. */}}
{{- define "kcoord.affinity" -}}
{{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" (dict "matchLabels" (include "kcoord.selector" . | fromYaml)) }}
{{- if eq .Values.spread.nodes "preferred" }}
{{- $term = dict "weight" 100 "podAffinityTerm" $term }}
{{- end }}
{{- $affinity := .Values.affinity | default dict | deepCopy }}
{{- $anti := $affinity.podAntiAffinity | default dict }}
{{- $field := print .Values.spread.nodes "DuringSchedulingIgnoredDuringExecution" }}
{{- $_ := set $anti $field (append (get $anti $field | default list) $term) }}
{{- set $affinity "podAntiAffinity" $anti | toYaml }}
{{- end }}
