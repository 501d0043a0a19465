{{- $name := include "redis-raft.name" . -}}
{{- $wait := int .Values.stopWaitSeconds -}}
{{- /* "helm upgrade --reuse-values" leaves out the defaults that the previous chart did not have. */ -}}
{{- $tls := .Values.tls | default dict -}}
{{- $backup := .Values.backup | default dict -}}
{{- if and $backup.claim $backup.program }}{{ fail "set only one of backup.claim and backup.program" }}{{ end -}}
{{- $standalone := has (toString .Values.standalone) (list "true" "yes" "member") -}}
{{- if and $standalone (ne (toString .Values.slots) "0:16383") }}{{ fail "standalone is for a single group with all slots" }}{{ end -}}
{{- include "redis-raft.checkTlsChange" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
spec:
  serviceName: {{ $name }}
  replicas: {{ int .Values.replicas }}
  # All at once, because the cluster forms when all nodes are there.
  podManagementPolicy: Parallel
  updateStrategy:
    type: {{ .Values.updateStrategy }}
    {{- if eq .Values.updateStrategy "RollingUpdate" }}
    # Counts pods that are down, but only with the feature gate MaxUnavailableStatefulSet. Otherwise see preStop.
    rollingUpdate: {maxUnavailable: 1}
    {{- end }}
  selector:
    matchLabels: {app: {{ $name }}}
  template:
    metadata:
      labels: {app: {{ $name }}}
    spec:
      terminationGracePeriodSeconds: {{ if .Values.maintenance }}1{{ else }}{{ add $wait 20 }}{{ end }}
      {{- with .Values.serviceAccountName }}
      serviceAccountName: {{ . | quote }}
      {{- end }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{ toJson . }}
      {{- end }}
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        seccompProfile: {type: RuntimeDefault}
      {{- if .Values.antiAffinity }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: {{ $name }}}
      {{- end }}
      containers:
        - name: node
          image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          {{- if .Values.maintenance }}
          command: [sh, -c, "trap 'exit 0' TERM; sleep infinity & wait", maintenance]
          {{- end }}
          args:
            {{- /* An image before 0.4.0 would ignore REQUIREPASS. It does not know this option, and stops instead. */}}
            - --raft.standalone
            - {{ $standalone | ternary "member" "no" | quote }}
            - --raft.follower-proxy
            - "yes"
            - --raft.sharding
            - "yes"
            - --raft.slot-config
            - {{ .Values.slots | default "" | quote }}
            - --raft.bootstrap
            - {{ include "redis-raft.bootstrap" . }}
            {{- with .Values.clusterName }}
            - --raft.cluster-name
            - {{ . | quote }}
            {{- end }}
            {{- if $tls.secret }}
            - --port
            - "0"
            - --tls-port
            - "6379"
            - --tls-cluster
            - "yes"
            - --tls-cert-file
            - /tls/tls.crt
            - --tls-key-file
            - /tls/tls.key
            - --tls-ca-cert-file
            - /tls/ca.crt
            - --tls-auth-clients
            {{- /* With "optional", nodes must still show a certificate. */}}
            - {{ has (toString $tls.authClients) (list "false" "no") | ternary "optional" "yes" | quote }}
            {{- /* For the probes, which must pass while the Secret has a CA that the node has not loaded. */}}
            - --unixsocket
            - /sockets/node.sock
            {{- end }}
            {{- if or $backup.claim $backup.program }}
            - --backup-to
            - /backup{{ if $backup.program }}/store{{ end }}
            - --backup-every
            - {{ dig "every" 86400 $backup | toJson | trimAll "\"" | quote }}
            - --backup-keep
            - {{ dig "keep" 7 $backup | toJson | trimAll "\"" | quote }}
            {{- end }}
            {{- range .Values.extraArgs }}
            {{- /* Helm reads the numbers of a values file as floats, and would print large ones as 1e+06. */}}
            - {{ ternary (toJson .) (toString .) (kindIs "float64" .) | quote }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: POD_UID
              valueFrom:
                fieldRef: {fieldPath: metadata.uid}
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
            - name: RAFT_ADDR
              value: $(POD_NAME).{{ include "redis-raft.domain" . }}:6379
            - name: RAFT_CLUSTER_PASSWORD
              valueFrom:
                secretKeyRef: {name: {{ .Values.nodeSecret | default (printf "%s-nodes" $name) | quote }}, key: password}
            {{- with include "redis-raft.passwordSecret" . }}
            - name: REQUIREPASS
              valueFrom:
                secretKeyRef: {name: {{ . | quote }}, key: password}
            - name: REDISCLI_AUTH
              valueFrom:
                secretKeyRef: {name: {{ . | quote }}, key: password}
            {{- end }}
            {{- if $tls.secret }}
            - name: REDISCLI_ARGS
              value: --tls --cacert /tls/ca.crt --cert /tls/tls.crt --key /tls/tls.key
            - name: HEALTH_SOCKET
              value: /sockets/node.sock
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - {name: redis, containerPort: 6379}
          {{- if .Values.maintenance }}
          readinessProbe:
            exec: {command: ["false"]}
          {{- else }}
          {{- if $wait }}
          # The service routes to a deleted pod for a moment longer, so pause. The update of a Parallel set stops this pod
          # even if another one is down, so then wait until the others are a majority.
          lifecycle:
            preStop:
              exec: {command: [timeout, "{{ $wait }}", env, WAITS_TO_STOP=1, sh, -c, "sleep {{ min 5 (div $wait 2) }}; until health-check.sh can-stop; do sleep 2; done"]}
          {{- end }}
          startupProbe:
            exec: {command: [health-check.sh, alive]}
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 150
          livenessProbe:
            exec: {command: [health-check.sh, alive]}
            periodSeconds: 10
            timeoutSeconds: 3
            failureThreshold: 6
          readinessProbe:
            exec: {command: [health-check.sh, ready]}
            periodSeconds: 5
            timeoutSeconds: 3
          {{- end }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
            {{- if $tls.secret }}
            - {name: tls, mountPath: /tls, readOnly: true}
            - {name: sockets, mountPath: /sockets}
            {{- end }}
            {{- if or $backup.claim $backup.program }}
            - {name: backup, mountPath: /backup}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: tmp
          {{- .Values.tmpVolume | default (dict "emptyDir" dict) | toYaml | nindent 10 }}
        {{- with $tls.secret }}
        - name: tls
          secret: {secretName: {{ . | quote }}, defaultMode: 0440}
        - name: sockets
          emptyDir: {}
        {{- end }}
        {{- with $backup.claim }}
        - name: backup
          persistentVolumeClaim: {claimName: {{ . | quote }}}
        {{- end }}
        {{- with $backup.program }}
        - name: backup
          configMap: {name: {{ . | quote }}, defaultMode: 0555}
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . | quote }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
