{{/*
The Secrets that the pods mount, by their folder in /etc/kcoord-secrets. "files" has the Secret's key for each file.
Without it, the folder has all keys.
*/}}
{{- define "kcoord.secrets" -}}
{{- $pair := dict "tls.crt" "tls.crt" "tls.key" "tls.key" }}
{{- $all := list
  (list "admin" .Values.admin.tls.secretName $pair)
  (list "admin-tokens" (.Values.admin.tokensSecretName | default .Values.serviceMonitor.tokenSecretName) (dict "tokens" "tokens")) }}
{{- if not .Values.watch }}
{{- $name := .Values.quorum.tls.secretName | default (print (include "kcoord.name" .) "-quorum") }}
{{- $all = append $all (list "quorum" $name (merge (dict "ca.crt" "ca.crt") $pair)) }}
{{- end }}
{{- range (include "kcoord.listeners" . | fromJson).all }}
{{- $tls := dig "brokers" "tls" dict .own }}
{{- $sasl := dig "brokers" "sasl" dict .own }}
{{- $clients := dig "tls" dict .own }}
{{- $authority := dig "keys" "ca" "ca.crt" $tls }}
{{- $all = concat $all (list
  (list (print .folder "account") $sasl.secretName (merge (dict "password" "password") (empty $sasl.username | ternary (dict "username" "username") dict)))
  (list (print .folder "brokers") $tls.secretName (dict "tls.crt" (dig "keys" "certificate" "tls.crt" $tls) "tls.key" (dig "keys" "key" "tls.key" $tls)))
  (list (print .folder "brokers-ca") $tls.caSecretName (eq $authority "*" | ternary dict (dict "ca.crt" $authority)))
  (list (print .folder "issuer") $tls.issuerSecretName $pair)
  (list (print .folder "clients") $clients.secretName $pair)
  (list (print .folder "clients-ca") $clients.caSecretName (dict "ca.crt" (dig "keys" "ca" "ca.crt" $clients)))) }}
{{- end }}
{{- range $all }}
{{- if index . 1 }}
{{ first . }}: {name: {{ index . 1 | quote }}, files: {{ last . | toJson }}}
{{- end }}
{{- end }}
{{- end }}

{{/*
The path of a Secret's file, from (list SECRETS FOLDER FILE). It is empty if the pods lack that Secret, and it is the
folder if they mount all its keys.
*/}}
{{- define "kcoord.secretFile" -}}
{{- with get (first .) (index . 1) }}/etc/kcoord-secrets/{{ index $ 1 }}{{ if .files }}/{{ last $ }}{{ end }}{{ end }}
{{- end }}

{{/*
The keys of accounts.properties, to which kcoord.yaml refers. kcoord follows the files of config providers, so a
new password needs no restart. It is empty if no account has a password.
*/}}
{{- define "kcoord.accounts" -}}
{{- range $folder, $secret := include "kcoord.secrets" . | fromYaml }}
{{- if hasSuffix "account" $folder }}
{{- range $file, $_ := $secret.files }}
{{ $folder }}.{{ $file }}={{ printf "${dir:/etc/kcoord-secrets/%s:%s}" $folder $file }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
