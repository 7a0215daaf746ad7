{{/*
The listeners for clients, as JSON with the list "all". The first comes from the values upstream, brokers and clients.
A watch has only that one, without the values that concern clients. Each listener has these fields:

  name                 in Kubernetes
  id, protocol         in kcoord's settings
  prefix, folder       the beginnings of the names of its own settings and Secrets
  own                  the values that it does not take from the first listener
  port, basePort, upstream, brokers, tls, external
*/}}
{{- define "kcoord.listeners" -}}
{{- $upstream := required "set upstream to the brokers' bootstrap servers, such as --set upstream=kafka:9092" .Values.upstream }}
{{- $first := dict "port" 9092 "basePort" .Values.clients.basePort "upstream" $upstream "brokers" (deepCopy .Values.brokers) "tls" .Values.clients.tls }}
{{- $further := .Values.listeners | default dict }}
{{- if .Values.watch }}
{{- $_ := set $first "tls" dict }}
{{- $_ := unset $first.brokers.tls "issuerSecretName" }}
{{- $further = dict }}
{{- end }}
{{- $all := list (dict "name" "kafka" "prefix" "" "folder" "" "own" $first) }}
{{- range $name, $own := $further }}
{{- $all = append $all (dict "name" $name "id" (upper $name) "prefix" (printf "listener.name.%s." $name) "folder" (print $name "-") "own" $own) }}
{{- end }}
{{- range $listener := $all }}
{{- range $key := list "port" "basePort" "upstream" "brokers" "tls" "external" }}
{{- $_ := set $listener $key (dig $key (get $first $key) $listener.own) }}
{{- end }}
{{- $_ := set . "protocol" (include "kcoord.protocol" (list (dig "sasl" "mechanism" "" .brokers) .tls.secretName)) }}
{{- $_ := set . "id" (.id | default .protocol) }}
{{- end }}
{{- dict "all" $all | toJson }}
{{- end }}

{{/* Kafka's name of a security protocol, from (list SASL TLS). */}}
{{- define "kcoord.protocol" -}}
{{ if first . }}SASL_{{ end }}{{ if last . }}SSL{{ else }}PLAINTEXT{{ end }}
{{- end }}

{{/* The host name of a pod for the clients of a listener, from (list ROOT LISTENER POD). */}}
{{- define "kcoord.podHost" -}}
{{ last . }}.{{ with (index . 1).external }}{{ .domain }}{{ else }}{{ include "kcoord.podDomain" (first $) }}{{ end }}
{{- end }}

{{/* The variable with the addresses that a pod gives to clients. */}}
{{- define "kcoord.advertised" -}}
{{- $addresses := list }}
{{- range (include "kcoord.listeners" . | fromJson).all }}
{{- $addresses = append $addresses (printf "%s://%s:%d" .id (include "kcoord.podHost" (list $ . "$(POD_NAME)")) (int .port)) }}
{{- end -}}
- name: KCOORD_ADVERTISED_LISTENERS
  value: {{ join "," $addresses }}
{{- end }}

{{/* Refuses a listener that cannot work, or that would let strangers in. */}}
{{- define "kcoord.checkListeners" -}}
{{- $owners := dict "port 9094" "the admin API" "port 9095" "the metrics" "port 9096" "the quorum" }}
{{- range (include "kcoord.listeners" . | fromJson).all }}
{{- $path := ternary "" (printf "listeners.%s." .name) (eq .prefix "") }}
{{- $tls := dig "tls" dict .brokers }}
{{- $sasl := dig "sasl" dict .brokers }}
{{- if and (not $tls.enabled) (or $tls.caSecretName $tls.secretName $tls.issuerSecretName) }}
{{- fail (printf "%sbrokers.tls names a Secret, but TLS is off: set %[1]sbrokers.tls.enabled=true" $path) }}
{{- end }}
{{- if and $sasl.secretName (not $sasl.mechanism) }}
{{- fail (printf "%sbrokers.sasl.secretName needs a mechanism: set %[1]sbrokers.sasl.mechanism" $path) }}
{{- end }}
{{- if and .tls.caSecretName (not .tls.secretName) }}
{{- fail (printf "%stls.caSecretName needs a certificate for kcoord: set %[1]stls.secretName" ($path | default "clients.")) }}
{{- end }}
{{- if and .prefix $tls.issuerSecretName (not $sasl.mechanism) (not .tls.caSecretName) }}
{{- fail (printf "%stls asks clients for no certificate, but the brokers need one: set %[1]stls.caSecretName" $path) }}
{{- end }}
{{- if and .prefix (has .name (list "kafka" "admin" "http" "quorum" "ssl")) }}
{{- fail (printf "the chart needs the name of listeners.%s itself: choose another name" .name) }}
{{- end }}

{{- $used := list (print "port " (int .port)) }}
{{- range untilStep (int .basePort) (add .basePort 100 | int) 1 }}{{ $used = append $used (print "port " .) }}{{ end }}
{{- if .external }}
{{- $used = append $used (print "domain " .external.domain) }}
{{- range keys (pick (.external.spec | default dict) "type" "selector" "ports") }}
{{- fail (printf "%sexternal.spec.%s is managed by the chart, which creates only load balancers: remove it" $path .) }}
{{- end }}
{{- if not (or (and .tls.secretName (or $sasl.mechanism .tls.caSecretName)) (dig "spec" "loadBalancerSourceRanges" list .external)) }}
{{- fail (printf "%sexternal would be open to everyone: give the listener TLS with SASL or client certificates, or set %[1]sexternal.spec.loadBalancerSourceRanges" $path) }}
{{- end }}
{{- end }}
{{- $owner := $path | default "clients" | trimSuffix "." }}
{{- range $used }}
{{- if hasKey $owners . }}
{{- fail (printf "%s and %s both use the %s: choose another one (a basePort stands for 100 ports)" (get $owners .) $owner .) }}
{{- end }}
{{- $_ := set $owners . $owner }}
{{- end }}
{{- end }}
{{- end }}
