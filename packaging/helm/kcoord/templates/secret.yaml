{{- if not (or .Values.watch .Values.quorum.tls.secretName) }}
{{- $name := print (include "kcoord.name" .) "-quorum" }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kcoord.labels" . | nindent 4 }}
type: kubernetes.io/tls
data:
  {{- with lookup "v1" "Secret" .Release.Namespace $name }}
  {{- toYaml .data | nindent 2 }}
  {{- else }}
  {{- /* The wildcard covers pods that are added later. The authority's key is not stored. */}}
  {{- $ca := genCA "kcoord-quorum-ca" 3650 }}
  {{- $cert := genSignedCert "kcoord-quorum" nil (list (print "*." (include "kcoord.podDomain" .))) 3650 $ca }}
  ca.crt: {{ b64enc $ca.Cert }}
  tls.crt: {{ b64enc $cert.Cert }}
  tls.key: {{ b64enc $cert.Key }}
  {{- end }}
{{- end }}
