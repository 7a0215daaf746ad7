# For clients. It leads only to ready pods. It is headless, so it needs no list of the brokers' ports.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "kcoord.name" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kcoord.labels" . | nindent 4 }}
spec:
  clusterIP: None
  selector: {{- include "kcoord.selector" . | nindent 4 }}
  ports:
    {{- if .Values.watch }}
    - {name: http, port: 9095}
    {{- else }}
    {{- range (include "kcoord.listeners" . | fromJson).all }}
    {{- if not .external }}
    - {name: {{ quote .name }}, port: {{ int .port }}}
    {{- end }}
    {{- end }}
    {{- end }}
    {{- if .Values.admin.tokensSecretName }}
    - {name: admin, port: 9094}
    {{- end }}
---
# Gives each pod its name. The nodes must find each other before they can be ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "kcoord.name" . }}-nodes
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- include "kcoord.labels" . | nindent 4 }}
    app.kubernetes.io/component: nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "kcoord.selector" . | nindent 4 }}
  ports:
    - {name: http, port: 9095}
    {{- if not .Values.watch }}
    - {name: quorum, port: 9096}
    {{- end }}
