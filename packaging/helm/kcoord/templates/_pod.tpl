{{/* The fields that both containers share. */}}
{{- define "kcoord.container" -}}
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
env:
  - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
  - {name: KCOORD_CONFIG, value: /etc/kcoord/kcoord.yaml}
  - {name: KCOORD_QUORUM_ADVERTISE, value: "$(POD_NAME).{{ include "kcoord.podDomain" . }}:9096"}
  - name: KCOORD_ADVERTISED_LISTENERS
    value: {{ include "kcoord.clientProtocol" . }}://$(POD_NAME).{{ include "kcoord.podDomain" . }}:9092
  {{- with .Values.brokers.sasl.secretName }}
  - {name: KCOORD_UPSTREAM_SASL_USERNAME, valueFrom: {secretKeyRef: {name: {{ quote . }}, key: username}}}
  - {name: KCOORD_UPSTREAM_SASL_PASSWORD, valueFrom: {secretKeyRef: {name: {{ quote . }}, key: password}}}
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
