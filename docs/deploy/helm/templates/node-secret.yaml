{{- if not .Values.nodeSecret -}}
{{- $name := printf "%s-nodes" (include "redis-raft.name" .) -}}
{{- $live := lookup "v1" "Secret" .Release.Namespace $name -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
data:
  password: {{ ($live.data).password | default (randAlphaNum 48 | b64enc) | quote }}
{{- end }}
