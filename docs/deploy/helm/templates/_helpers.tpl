{{/*
The name of all objects. It ends the pods' short host names, and "redis-raft" in it keeps a release named
"app" or "dev" from becoming a public top-level domain.
*/}}
{{- define "redis-raft.name" -}}
{{- $name := ternary .Release.Name (printf "%s-redis-raft" .Release.Name) (contains "redis-raft" .Release.Name) -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,51}$" $name) -}}
{{- fail (printf "%s cannot name a StatefulSet: begin with a letter, and use no dots and at most 52 characters" $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{/* What follows a pod's name in its address. It resolves in every namespace. */}}
{{- define "redis-raft.domain" -}}
{{ include "redis-raft.name" . }}.$(POD_NAMESPACE).svc{{ with .Values.clusterDomain }}.{{ . }}{{ end }}
{{- end -}}

{{/*
The name of the Secret with the clients' password; empty for none. The chart generates one for a new installation, and
an upgrade keeps using that. An upgrade without --reuse-values forgets any other source of the password, and is refused.
*/}}
{{- define "redis-raft.passwordSecret" -}}
{{- $name := include "redis-raft.name" . -}}
{{- $generated := printf "%s-clients" $name -}}
{{- $secret := lookup "v1" "Secret" .Release.Namespace $generated -}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- $live := toJson ((($set.spec).template).spec).containers -}}
{{- $setsPassword := `(?i)"(REQUIREPASS(_FILE)?|--requirepass)"` -}}
{{- $hasOwn := regexMatch $setsPassword (toJson (list .Values.extraEnv .Values.extraArgs)) -}}
{{- if .Values.passwordSecret -}}
{{- .Values.passwordSecret -}}
{{- else if has (toString .Values.allowAnonymous) (list "true" "yes") -}}
{{- else if contains (printf "\"name\":%q" $generated) $live -}}
{{- $generated -}}
{{- else if and (regexMatch $setsPassword $live) (not $hasOwn) -}}
{{- fail "this upgrade would drop the clients' password: add --reuse-values, or set passwordSecret or allowAnonymous=true" -}}
{{- else if $secret -}}
{{- $generated -}}
{{- else if .Release.IsInstall -}}
{{- /* These values mark a group among several, or a tool that renders the chart anew for each deploy. */ -}}
{{- if or .Values.nodeSecret (not .Values.slots) -}}
{{- fail "with nodeSecret or without slots, name the clients' Secret in passwordSecret, or set allowAnonymous=true" -}}
{{- end -}}
{{- $generated -}}
{{- end -}}
{{- end -}}

{{/* Pods with and without TLS cannot talk to each other, so a rolling update would stall at its first pod. */}}
{{- define "redis-raft.checkTlsChange" -}}
{{- $name := include "redis-raft.name" . -}}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- if and $live (eq .Values.updateStrategy "RollingUpdate") -}}
{{- $hadTls := has "--tls-cluster" (first $live.spec.template.spec.containers).args -}}
{{- $hasTls := or (not (empty (.Values.tls).secret)) (has "--tls-cluster" (.Values.extraArgs | default list)) -}}
{{- if ne $hadTls $hasTls -}}
{{- fail "TLS is turned on or off for all pods at once: upgrade with updateStrategy=OnDelete, then delete the pods" -}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* raft.bootstrap. Scaling restarts no pod, unless the first pod would found a cluster alone beside others. */}}
{{- define "redis-raft.bootstrap" -}}
{{- $name := include "redis-raft.name" . -}}
{{- $count := int .Values.bootstrapReplicas -}}
{{- if or (lt $count 1) (and .Release.IsInstall (gt $count (int .Values.replicas))) -}}
{{- fail "bootstrapReplicas must be between 1 and replicas, or the cluster never forms" -}}
{{- end -}}
{{- if and (eq $count 1) (gt (int .Values.replicas) 1) -}}
{{- $count = 2 -}}
{{- end -}}
{{- range $i := until $count }}{{ if $i }},{{ end }}{{ $name }}-{{ $i }}.{{ include "redis-raft.domain" $ }}:6379{{ end -}}
{{- end -}}
