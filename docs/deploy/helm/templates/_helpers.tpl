{{/*
The name of all objects. It is the last label of the nodes' host names, and "redis-raft" in it keeps a release named
"app" or "dev" from becoming a public top-level domain.
*/}}
{{- define "redis-raft.name" -}}
{{- $name := ternary .Release.Name (printf "%s-redis-raft" .Release.Name) (contains "redis-raft" .Release.Name) -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,51}$" $name) -}}
{{- fail (printf "%s cannot name a StatefulSet: begin with a letter, and use no dots and at most 52 characters" $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{/* raft.bootstrap. It does not depend on replicas, so scaling restarts no pod. */}}
{{- define "redis-raft.bootstrap" -}}
{{- $name := include "redis-raft.name" . -}}
{{- $count := int .Values.bootstrapReplicas -}}
{{- if or (lt $count 1) (and .Release.IsInstall (gt $count (int .Values.replicas))) -}}
{{- fail "bootstrapReplicas must be between 1 and replicas, or the cluster never forms" -}}
{{- end -}}
{{- range $i := until $count }}{{ if $i }},{{ end }}{{ $name }}-{{ $i }}.{{ $name }}:6379{{ end -}}
{{- end -}}
