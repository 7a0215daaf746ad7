{{- if not .Values.watch }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "kcoord.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kcoord.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "kcoord.selector" . | nindent 6 }}
{{- end }}
