apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "kcoord.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kcoord.labels" . | nindent 4 }}
data:
  kcoord.yaml: |
    {{- include "kcoord.config" . | nindent 4 }}
  {{- with include "kcoord.accounts" . }}
  accounts.properties: |
    config.providers=dir
    config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider
    {{- trim . | nindent 4 }}
  {{- end }}
