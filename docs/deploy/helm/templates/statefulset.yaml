{{- $name := include "redis-raft.name" . -}}
{{- $wait := int .Values.stopWaitSeconds -}}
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
      terminationGracePeriodSeconds: {{ add $wait 20 }}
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
          args:
            - --bind
            - 0.0.0.0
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
            {{- if .Values.passwordSecret }}
            - --requirepass
            - $(REDISCLI_AUTH)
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
            - name: RAFT_ADDR
              value: $(POD_NAME).{{ $name }}:6379
            {{- with .Values.passwordSecret }}
            - name: REDISCLI_AUTH
              valueFrom:
                secretKeyRef: {name: {{ . | quote }}, key: password}
            {{- end }}
          ports:
            - {name: redis, containerPort: 6379}
          {{- if $wait }}
          # The update of a Parallel set stops this pod even if another one is down. Wait until the others are a majority.
          lifecycle:
            preStop:
              exec: {command: [timeout, "{{ $wait }}", sh, -c, "until health-check.sh can-stop; do sleep 5; done"]}
          {{- end }}
          startupProbe:
            exec: {command: [health-check.sh, alive]}
            periodSeconds: 2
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
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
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
