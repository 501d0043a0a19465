# kubectl apply -f docs/deploy/kubernetes.yml
# Three nodes that form a cluster by themselves. Clients inside Kubernetes use redis-raft-clients:6379, which leads to
# nodes that are ready. Updates replace one node after the other, each when the one before is ready.
# The image of docs/deploy/Dockerfile must be on the machines; or put your registry in front of its name.
#
# The pods start only once the passwords of the clients and of the nodes exist:
#   kubectl create secret generic redis-raft-clients --from-literal=password=$(openssl rand -hex 32)
#   kubectl create secret generic redis-raft-nodes --from-literal=password=$(openssl rand -hex 32)
# docs/kubernetes.md describes passwords, TLS and backups.
#
# To grow, raise replicas and leave raft.bootstrap as it is. To shrink, call RAFT.NODE REMOVE for the last node, and then
# lower replicas. If the set grows again, that node joins as a new one, and its volume keeps the old files.
#
# To add a group, empty raft.slot-config and wait for that update. Then start the same under another name:
#   sed -i.old '/^ /s/0:16383//' docs/deploy/kubernetes.yml && kubectl apply -f docs/deploy/kubernetes.yml
#   sed '/secretKeyRef/!s/redis-raft/redis-raft-b/g; s/0:16383//' docs/deploy/kubernetes.yml | kubectl apply -f -
#   kubectl exec redis-raft-0 -- redis-raft-server rebalance redis-raft-0.redis-raft:6379 redis-raft-b-0.redis-raft-b:6379
#
# Everything below is generated from the chart in docs/deploy/helm (HelmChartTests, with REWRITE_DOCS=1).
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: redis-raft
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: redis-raft}
---
apiVersion: v1
kind: Service
metadata:
  name: redis-raft
  labels: {app: redis-raft}
spec:
  # The nodes find each other by their names, so these must resolve before the nodes are ready.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: redis-raft}
  ports:
    - {name: redis, port: 6379}
---
apiVersion: v1
kind: Service
metadata:
  name: redis-raft-clients
  labels: {app: redis-raft}
spec:
  selector: {app: redis-raft}
  ports:
    - {name: redis, port: 6379}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: redis-raft
spec:
  serviceName: redis-raft
  replicas: 3
  # All at once, because the cluster forms when all nodes are there.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
    # Counts pods that are down, but only with the feature gate MaxUnavailableStatefulSet. Otherwise see preStop.
    rollingUpdate: {maxUnavailable: 1}
  selector:
    matchLabels: {app: redis-raft}
  template:
    metadata:
      labels: {app: redis-raft}
    spec:
      terminationGracePeriodSeconds: 620
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: redis-raft}
      containers:
        - name: node
          image: redis-on-raft:0.16.0
          imagePullPolicy: IfNotPresent
          args:
            - --raft.standalone
            - "no"
            - --raft.follower-proxy
            - "yes"
            - --raft.sharding
            - "yes"
            - --raft.slot-config
            - "0:16383"
            - --raft.bootstrap
            - redis-raft-0.redis-raft.$(POD_NAMESPACE).svc:6379,redis-raft-1.redis-raft.$(POD_NAMESPACE).svc:6379,redis-raft-2.redis-raft.$(POD_NAMESPACE).svc:6379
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
              value: $(POD_NAME).redis-raft.$(POD_NAMESPACE).svc:6379
            - name: RAFT_CLUSTER_PASSWORD
              valueFrom:
                secretKeyRef: {name: "redis-raft-nodes", key: password}
            - name: REQUIREPASS
              valueFrom:
                secretKeyRef: {name: "redis-raft-clients", key: password}
            - name: REDISCLI_AUTH
              valueFrom:
                secretKeyRef: {name: "redis-raft-clients", key: password}
          ports:
            - {name: redis, containerPort: 6379}
          # The service routes to a deleted pod for a moment longer, so pause. The update of a Parallel set stops this pod
          # even if another one is down, so then wait until the others are a majority.
          lifecycle:
            preStop:
              exec: {command: [timeout, "600", env, WAITS_TO_STOP=1, sh, -c, "sleep 5; until health-check.sh can-stop; do sleep 2; done"]}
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
          resources:
            limits:
              memory: 1Gi
            requests:
              cpu: 250m
              memory: 256Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 2Gi}
