{{/* The settings that follow from the chart's values. */}}
{{- define "kcoord.ownSettings" -}}
{{- $secrets := include "kcoord.secrets" . | fromYaml }}
{{- $listeners := (include "kcoord.listeners" . | fromJson).all }}
{{- range $listener := $listeners }}
{{- range $key, $value := include "kcoord.listenerSettings" (list $ $listener $secrets) | fromYaml }}
{{- /* An empty value keeps a further listener from inheriting that of the first. */}}
{{- if or $value $listener.prefix }}
{{ $listener.prefix }}{{ $key }}: {{ quote $value }}
{{- end }}
{{- end }}
{{- if .tls.caSecretName }}
listener.name.{{ lower .id }}.ssl.client.auth: required
{{- end }}
{{- end }}
{{- if include "kcoord.accounts" . }}
properties: accounts.properties
{{- end }}
{{- if not .Values.watch }}
{{- $sockets := list }}
{{- $protocols := list }}
{{- range $listeners }}
{{- $sockets = append $sockets (printf "%s://0.0.0.0:%d" .id (int .port)) }}
{{- if .prefix }}{{ $protocols = append $protocols (print .id ":" .protocol) }}{{ end }}
{{- end }}
listeners: {{ join "," $sockets }}
{{- with $protocols }}
listener.security.protocol.map: {{ join "," . }}
{{- end }}
{{- $nodes := list }}
{{- range until (int .Values.replicas) }}
{{- $nodes = append $nodes (printf "%s-%d.%s:9096" (include "kcoord.name" $) . (include "kcoord.podDomain" $)) }}
{{- end }}
quorum.listen: 0.0.0.0:9096
quorum.bootstrap.servers: {{ join "," $nodes }}
quorum.ssl.truststore.location: /etc/kcoord-secrets/quorum/ca.crt
{{- end }}
{{- range list "quorum" "admin" }}
{{- if hasKey $secrets . }}
{{ . }}.ssl.keystore.location: /etc/kcoord-secrets/{{ . }}/tls.crt
{{ . }}.ssl.key.location: /etc/kcoord-secrets/{{ . }}/tls.key
{{- end }}
{{- end }}
{{- if hasKey $secrets "admin-tokens" }}
admin.tokens.file: /etc/kcoord-secrets/admin-tokens/tokens
{{- end }}
{{- end }}

{{/* The settings of one listener without their prefix, from (list ROOT LISTENER SECRETS). */}}
{{- define "kcoord.listenerSettings" -}}
{{- $root := first . }}
{{- $secrets := last . }}
{{- with $listener := index . 1 }}
{{- $files := list }}
{{- if not $root.Values.watch }}
gateway.listen: "*=0.0.0.0:{{ int .basePort }}"
{{- if not .external }}
gateway.advertise: "*={{ include "kcoord.clientHost" $root }}:{{ int .basePort }}"
{{- end }}
{{- end }}
{{- with .own.upstream }}
upstream.bootstrap.servers: {{ quote . }}
{{- end }}
{{- if hasKey .own "tls" }}
{{- $files = list
  (list "ssl.keystore.location" "clients" "tls.crt")
  (list "ssl.key.location" "clients" "tls.key")
  (list "ssl.truststore.location" "clients-ca" "ca.crt") }}
{{- end }}
{{- if hasKey .own "brokers" }}
{{- $sasl := dig "sasl" dict .brokers }}
{{- $reference := $sasl.secretName | empty | ternary "" (printf "${properties:%saccount.KEY}" .folder) }}
upstream.security.protocol: {{ include "kcoord.protocol" (list $sasl.mechanism (dig "tls" "enabled" false .brokers)) }}
upstream.sasl.mechanism: {{ $sasl.mechanism | default "" | quote }}
upstream.sasl.username: {{ $sasl.username | default (replace "KEY" "username" $reference) | quote }}
upstream.sasl.password: {{ replace "KEY" "password" $reference | quote }}
{{- $files = concat $files (list
  (list "upstream.ssl.keystore.location" "brokers" "tls.crt")
  (list "upstream.ssl.key.location" "brokers" "tls.key")
  (list "upstream.ssl.truststore.location" "brokers-ca" "ca.crt")
  (list "upstream.issuer.ssl.keystore.location" "issuer" "tls.crt")
  (list "upstream.issuer.ssl.key.location" "issuer" "tls.key")) }}
{{- end }}
{{- range $files }}
{{ first . }}: {{ include "kcoord.secretFile" (list $secrets (print $listener.folder (index . 1)) (last .)) | quote }}
{{- end }}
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
