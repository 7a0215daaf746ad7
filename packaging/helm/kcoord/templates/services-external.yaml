{{- /* Clients must reach the leader, and the pod that serves each broker. So each pod has its own address. */}}
{{- range $listener := (include "kcoord.listeners" . | fromJson).all }}
{{- with $external := $listener.external }}
{{- $ports := list (dict "name" "bootstrap" "port" (int $listener.port)) }}
{{- range $external.brokerIds }}
{{- $ports = append $ports (dict "name" (print "broker-" (int .)) "port" (add $listener.basePort .)) }}
{{- end }}
{{- range until (int $.Values.replicas) }}
{{- $pod := printf "%s-%d" (include "kcoord.name" $) . }}
{{- $host := dict "external-dns.alpha.kubernetes.io/hostname" (include "kcoord.podHost" (list $ $listener $pod)) }}
{{- $selector := set (include "kcoord.selector" $ | fromYaml) "statefulset.kubernetes.io/pod-name" $pod }}
{{- $fixed := dict "type" "LoadBalancer" "selector" $selector "ports" $ports "publishNotReadyAddresses" true }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}-{{ $listener.name }}
  namespace: {{ $.Release.Namespace | quote }}
  labels: {{- include "kcoord.labels" $ | nindent 4 }}
  annotations: {{- merge $host ($external.annotations | default dict) | toYaml | nindent 4 }}
{{- /* With Local, kcoord sees the clients' own addresses, which ACLs and limits can name. */}}
spec: {{- merge $fixed ($external.spec | default dict) (dict "externalTrafficPolicy" "Local") | toYaml | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}
