{{/* Refuses values that contradict each other or the running release. values.schema.json checks single values. */}}
{{- define "kcoord.check" -}}
{{- include "kcoord.checkListeners" . }}
{{- if and .Values.admin.tls.secretName (not .Values.admin.tokensSecretName) }}
{{- fail "admin.tls.secretName needs tokens, or the admin API stays inside the pod: set admin.tokensSecretName" }}
{{- end }}
{{- $isSecured := false }}
{{- range (include "kcoord.listeners" . | fromJson).all }}
{{- $isSecured = or $isSecured (ne .protocol "PLAINTEXT") (dig "tls" "enabled" false .brokers) }}
{{- end }}
{{- if and .Values.serviceMonitor.enabled $isSecured (not .Values.serviceMonitor.tokenSecretName) }}
{{- fail "the metrics of a secured cluster need a token: set serviceMonitor.tokenSecretName" }}
{{- end }}
{{- if and .Values.prometheusRule.enabled (not .Values.serviceMonitor.enabled) }}
{{- fail "prometheusRule.enabled needs the labels that the ServiceMonitor gives the metrics: set serviceMonitor.enabled=true" }}
{{- end }}

{{- $name := include "kcoord.name" . }}
{{- $config := lookup "v1" "ConfigMap" .Release.Namespace $name | dig "data" "kcoord.yaml" "" | fromYaml }}
{{- $hasQuorum := hasKey $config "quorum.listen" }}
{{- if and $hasQuorum .Values.watch }}
{{- fail "this release coordinates, and watch=true would stop its clients: install the watch as another release" }}
{{- else if and $config (not $hasQuorum) (not .Values.watch) }}
{{- fail "this release is a watch: keep watch=true, and install a quorum as another release" }}
{{- end }}

{{- /* Deleted pods would still count as voters. They can only have been removed if they no longer join by themselves. */}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 | int }}
{{- if gt $running (int .Values.replicas) }}
{{- if eq (get $config "quorum.auto.join.enable" | toString) "true" }}
{{- fail (printf "replicas would drop from %d to %v, and the quorum could lose its majority: keep replicas=%d, or follow https://github.com/kcoord/kcoord/blob/main/docs/operate/kubernetes.md#shrink" $running .Values.replicas $running) }}
{{- end }}
{{- end }}
{{- end }}

{{/*
Refuses a new pod template while a pod is not ready, from (list ROOT CHECKSUM). Kubernetes would stop the last pod at
once: it waits only for pods with higher numbers, and ignores the disruption budget.
*/}}
{{- define "kcoord.checkRestart" -}}
{{- $root := first . }}
{{- $release := $root.Release }}
{{- $name := include "kcoord.name" $root }}
{{- $set := lookup "apps/v1" "StatefulSet" $release.Namespace $name }}
{{- $kept := min (dig "spec" "replicas" 0 $set) $root.Values.replicas | int }}
{{- $isChanged := ne (last .) (dig "metadata" "annotations" "checksum/pod" "" $set) }}
{{- if and $isChanged (gt $kept 1) (ne (int $root.Values.allowUnreadyInRevision) $release.Revision) }}
{{- $unready := list }}
{{- $hasPods := false }}
{{- range until $kept }}
{{- $podName := printf "%s-%d" $name . }}
{{- $pod := lookup "v1" "Pod" $release.Namespace $podName }}
{{- if $pod }}{{ $hasPods = true }}{{ end }}
{{- $isReady := false }}
{{- range dig "status" "conditions" list $pod }}
{{- if and (eq .type "Ready") (eq .status "True") }}{{ $isReady = true }}{{ end }}
{{- end }}
{{- if or (not $isReady) (dig "metadata" "deletionTimestamp" "" $pod) }}
{{- $unready = append $unready $podName }}
{{- end }}
{{- end }}
{{- if and $hasPods $unready }}
{{- fail (printf "this upgrade restarts the pods, and the quorum could lose its majority, because these pods are not ready: %s. Wait for them, or repair them first. If this upgrade is the repair, add --set allowUnreadyInRevision=%d (see https://github.com/kcoord/kcoord/blob/main/docs/operate/kubernetes.md#repair-an-upgrade)" (join ", " $unready) $release.Revision) }}
{{- end }}
{{- end }}
{{- end }}
