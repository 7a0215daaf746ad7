{{- include "kcoord.check" . }}
{{- $name := include "kcoord.name" . }}
{{- $pod := include "kcoord.pod" . }}
{{- $checksum := fromYaml $pod | toJson | sha256sum }}
{{- include "kcoord.checkRestart" (list . $checksum) }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kcoord.labels" . | nindent 4 }}
  annotations:
    checksum/pod: {{ quote $checksum }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ if .Values.watch }}1{{ else }}{{ .Values.replicas }}{{ end }}
  podManagementPolicy: Parallel # no pod can be ready before a majority runs
  selector:
    matchLabels: {{- include "kcoord.selector" . | nindent 6 }}
  template: {{- $pod | nindent 4 }}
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
