{{- $name := include "redis-raft.passwordSecret" . -}}
{{- if and $name (not .Values.passwordSecret) -}}
{{- $live := lookup "v1" "Secret" .Release.Namespace $name -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  annotations:
    # Like the volumes, it outlives "helm uninstall", so that applications can still log in to the next installation.
    helm.sh/resource-policy: keep
data:
  password: {{ ($live.data).password | default (randAlphaNum 48 | b64enc) | quote }}
{{- end }}
