{{/* The Secrets that the pods mount, by their folder in /etc/kcoord-secrets, with the keys that kcoord needs. */}}
{{- define "kcoord.secrets" -}}
{{- $pair := list "tls.crt" "tls.key" }}
{{- if not .Values.watch }}
quorum: {name: {{ .Values.quorum.tls.secretName | default (print (include "kcoord.name" .) "-quorum") | quote }}, keys: [tls.crt, tls.key, ca.crt]}
{{- end }}
{{- range list
  (list "brokers" .Values.brokers.tls.secretName $pair)
  (list "brokers-ca" .Values.brokers.tls.caSecretName (list "ca.crt"))
  (list "issuer" .Values.brokers.tls.issuerSecretName $pair)
  (list "clients" .Values.clients.tls.secretName $pair)
  (list "clients-ca" .Values.clients.tls.caSecretName (list "ca.crt"))
  (list "admin" .Values.admin.tls.secretName $pair)
  (list "admin-tokens" (.Values.admin.tokensSecretName | default .Values.serviceMonitor.tokenSecretName) (list "tokens")) }}
{{- if index . 1 }}
{{ index . 0 }}: {name: {{ index . 1 | quote }}, keys: {{ index . 2 | toJson }}}
{{- end }}
{{- end }}
{{- end }}

{{/* Kafka's name of a security protocol, from (list SASL TLS). */}}
{{- define "kcoord.protocol" -}}
{{ if first . }}SASL_{{ end }}{{ if last . }}SSL{{ else }}PLAINTEXT{{ end }}
{{- end }}

{{- define "kcoord.clientProtocol" -}}
{{ include "kcoord.protocol" (list .Values.brokers.sasl.mechanism .Values.clients.tls.secretName) }}
{{- end }}

{{/* The settings that follow from the chart's values. */}}
{{- define "kcoord.ownSettings" -}}
{{- $name := include "kcoord.name" . }}
{{- $protocol := include "kcoord.clientProtocol" . }}
{{- $nodes := list }}
{{- range until (int .Values.replicas) }}
{{- $nodes = append $nodes (printf "%s-%d.%s:9096" $name . (include "kcoord.podDomain" $)) }}
{{- end }}
{{- if not .Values.watch }}
listeners: {{ $protocol }}://0.0.0.0:9092
gateway.listen: "*=0.0.0.0:{{ .Values.clients.basePort }}"
gateway.advertise: "*={{ include "kcoord.clientHost" . }}:{{ .Values.clients.basePort }}"
quorum.listen: 0.0.0.0:9096
quorum.bootstrap.servers: {{ join "," $nodes }}
quorum.ssl.truststore.location: /etc/kcoord-secrets/quorum/ca.crt
{{- end }}
upstream.bootstrap.servers: {{ required "set upstream to the brokers' bootstrap servers, such as --set upstream=kafka:9092" .Values.upstream | quote }}
upstream.security.protocol: {{ include "kcoord.protocol" (list .Values.brokers.sasl.mechanism .Values.brokers.tls.enabled) }}
{{- with .Values.brokers.sasl.mechanism }}
upstream.sasl.mechanism: {{ . }}
{{- end }}
{{- $secrets := include "kcoord.secrets" . | fromYaml }}
{{- range $folder, $prefix := dict "quorum" "quorum." "brokers" "upstream." "issuer" "upstream.issuer." "clients" "" "admin" "admin." }}
{{- if hasKey $secrets $folder }}
{{ $prefix }}ssl.keystore.location: /etc/kcoord-secrets/{{ $folder }}/tls.crt
{{ $prefix }}ssl.key.location: /etc/kcoord-secrets/{{ $folder }}/tls.key
{{- end }}
{{- end }}
{{- if .Values.brokers.tls.caSecretName }}
upstream.ssl.truststore.location: /etc/kcoord-secrets/brokers-ca/ca.crt
{{- end }}
{{- if .Values.clients.tls.caSecretName }}
ssl.truststore.location: /etc/kcoord-secrets/clients-ca/ca.crt
listener.name.{{ lower $protocol }}.ssl.client.auth: required
{{- end }}
{{- if hasKey $secrets "admin-tokens" }}
admin.tokens.file: /etc/kcoord-secrets/admin-tokens/tokens
{{- end }}
{{- end }}

{{/* Copies (list TARGET PREFIX MAP) into TARGET with dotted keys. `--set settings.a.b=1` gives nested maps. */}}
{{- define "kcoord.flatten" -}}
{{- range $key, $value := index . 2 }}
{{- if kindIs "map" $value }}
{{- include "kcoord.flatten" (list (first $) (print (index $ 1) $key ".") $value) }}
{{- else if not (kindIs "invalid" $value) }}
{{- $_ := set (first $) (print (index $ 1) $key) $value }}
{{- end }}
{{- end }}
{{- end }}

{{/* The content of kcoord.yaml. */}}
{{- define "kcoord.config" -}}
{{- $own := include "kcoord.ownSettings" . | fromYaml }}
{{- $settings := dict "shutdown.timeout.ms" 10000 }}
{{- if not .Values.watch }}
{{- $settings = merge $settings (dict "quorum.auto.join.enable" true "quorum.fetch.timeout.ms" 1000) }}
{{- end }}
{{- include "kcoord.flatten" (list $settings "" .Values.settings) }}
{{- range $key, $value := $settings }}
{{- if and (kindIs "float64" $value) (ge (float64 $value) 9007199254740992.0) }}
{{- fail (printf "settings.%s is so large that Helm would round it: put it in quotes" $key) }}
{{- end }}
{{- if regexMatch `(password|jaas\.config|client\.secret|keystore\.key|certificate\.chain|truststore\.certificates)$` $key }}
{{- fail (printf "settings.%s is a secret, and would be stored in a ConfigMap: pass it with extraEnv as KCOORD_%s from a Secret" $key (upper $key | replace "." "_")) }}
{{- end }}
{{- if or (hasKey $own $key) (has $key (list "data" "listen" "advertise" "advertised.listeners" "admin" "http" "upstream" "node.id" "quorum.node.id" "quorum.listen" "quorum.advertise" "quorum.voters")) }}
{{- fail (printf "settings.%s is managed by the chart: remove it, and see values.yaml for the value that sets it" $key) }}
{{- end }}
{{- end }}
{{- merge $settings $own | toYaml }}
{{- end }}
