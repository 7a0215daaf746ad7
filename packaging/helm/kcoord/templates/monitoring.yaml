{{- $name := include "kcoord.name" . }}
{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- merge (include "kcoord.labels" . | fromYaml) (.Values.serviceMonitor.labels | default dict) | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "kcoord.selector" . | nindent 6 }}
      app.kubernetes.io/component: nodes
  endpoints:
    - port: http
      path: /metrics
      {{- with .Values.serviceMonitor.tokenSecretName }}
      authorization: {credentials: {name: {{ quote . }}, key: token}}
      {{- end }}
{{- end }}
{{- if .Values.prometheusRule.enabled }}
{{- /* Each metric gets the labels of this release's ServiceMonitor, so that the rules ignore other releases. */}}
{{- $alerts := .Files.Get "alerts.yaml" | fromYaml }}
{{- $scoped := printf `${0}{namespace=%q,job="%s-nodes"}` .Release.Namespace $name }}
{{- range $alerts.groups }}
{{- range .rules }}
{{- $_ := set . "expr" (regexReplaceAll `\b(kafka|kcoord)_\w+` .expr $scoped | replace "}{" ",") }}
{{- $_ := set .labels "namespace" $.Release.Namespace }}
{{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels: {{- merge (include "kcoord.labels" . | fromYaml) (.Values.prometheusRule.labels | default dict) | toYaml | nindent 4 }}
spec: {{- toYaml $alerts | nindent 2 }}
{{- end }}
