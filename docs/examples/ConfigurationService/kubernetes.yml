# Three replicas of ConfigurationService that form a cluster by themselves. Clients use http://settings.
# docs/library/embedding-deploys.md explains how to make the image and the secret, deploy, replace a volume and add replicas.
# The project's tests run these pods as plain processes. No real Kubernetes cluster has run this file.
---
apiVersion: v1
kind: Service
metadata:
  name: settings-nodes
spec:
  # Gives each pod a name of its own. No pod is ready before the cluster has formed, so the names must resolve earlier.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: settings}
  ports:
    - {name: raft, port: 7001}
---
apiVersion: v1
kind: Service
metadata:
  name: settings
spec:
  selector: {app: settings}
  ports:
    - {name: http, port: 80, targetPort: http}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: settings
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app: settings}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: settings
spec:
  serviceName: settings-nodes
  replicas: 3
  # The default, OrderedReady, would wait for the first pod to be ready, which it cannot be without the others.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  selector:
    matchLabels: {app: settings}
  template:
    metadata:
      labels: {app: settings}
    spec:
      # After preStop, the host gives its services 30 s, in which the node hands over and finishes its calls.
      terminationGracePeriodSeconds: 45
      securityContext:
        runAsNonRoot: true
        runAsUser: 1654 # the user "app" of Microsoft's images
        runAsGroup: 1654
        fsGroup: 1654
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app: settings}
      containers:
        - name: service
          image: settings:1
          imagePullPolicy: IfNotPresent
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
            - name: POD_NAMESPACE
              valueFrom:
                fieldRef: {fieldPath: metadata.namespace}
            - {name: ASPNETCORE_HTTP_PORTS, value: "8080"}
            - {name: Raft__ClusterName, value: settings}
            - {name: Raft__Directory, value: /data/raft}
            - {name: Raft__Address, value: "$(POD_NAME).settings-nodes.$(POD_NAMESPACE).svc:7001"}
            # A new pod's name may not resolve yet, so the node cannot derive this from its address. For IPv6: "[::]:7001".
            - {name: Raft__Listen, value: "0.0.0.0:7001"}
            # The pods share one self-signed certificate for *.settings-nodes.NAMESPACE.svc, and admit nobody without it.
            - {name: Raft__CertificateFile, value: /tls/tls.crt}
            - {name: Raft__KeyFile, value: /tls/tls.key}
            - {name: Raft__AuthoritiesFile, value: /tls/tls.crt}
            # The first three pods form the cluster, and later ones join through them. Keep this list when you add replicas.
            - {name: Raft__Members__0, value: "settings-0.settings-nodes.$(POD_NAMESPACE).svc:7001"}
            - {name: Raft__Members__1, value: "settings-1.settings-nodes.$(POD_NAMESPACE).svc:7001"}
            - {name: Raft__Members__2, value: "settings-2.settings-nodes.$(POD_NAMESPACE).svc:7001"}
          ports:
            - {name: http, containerPort: 8080}
            - {name: raft, containerPort: 7001}
          # The service sends requests to a deleted pod for a moment longer, so the pod must not close its port at once.
          # This needs Kubernetes 1.30. Before that, use exec: {command: [sleep, "5"]}.
          lifecycle:
            preStop:
              sleep: {seconds: 5}
          # The web server starts after the node has loaded its snapshot, which may take up to five minutes here.
          startupProbe:
            httpGet: {path: /live, port: http}
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 150
          # Passes without a majority too, because a restart would not bring one back.
          livenessProbe:
            httpGet: {path: /live, port: http}
            periodSeconds: 10
            timeoutSeconds: 3
            failureThreshold: 6
          # Passes once the node has caught up, so a rolling update waits for that before it stops the next pod.
          readinessProbe:
            httpGet: {path: /ready, port: http}
            periodSeconds: 5
            timeoutSeconds: 3
          resources:
            requests: {cpu: 250m, memory: 256Mi}
            limits: {memory: 512Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: tls, mountPath: /tls, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: tls
          secret: {secretName: settings-tls, defaultMode: 288} # 0440
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 2Gi}
