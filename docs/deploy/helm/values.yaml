# Number of pods. To grow, raise it. To shrink, call RAFT.NODE REMOVE for the last node first.
replicas: 3
# The first pods, which bootstrap the cluster when all of them run; later pods join. A change restarts the pods.
# Keep it when you change replicas. But before a single pod can grow, raise it in an upgrade of its own.
bootstrapReplicas: 3

image:
  # A release's chart names its image. In a clone, build docs/deploy/Dockerfile, and name your registry here.
  repository: redis-on-raft
  # Empty: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# raft.cluster-name: a new node joins only a cluster with the same name.
clusterName: ""
# raft.slot-config. With several groups, it is empty in all of them, and "rebalance" distributes the slots.
slots: "0:16383"
# raft.standalone member: every pod appears as a Redis master without cluster support, as programs that check the role
# expect. This excludes cluster clients and a second group.
standalone: false
# Name of a Secret whose key "password" becomes requirepass. Empty: a new installation generates the Secret
# NAME-clients, and an upgrade adds none. Name one for several groups, and if you deploy with "helm template".
passwordSecret: ""
# true: without passwordSecret, clients need no password, and every pod that reaches the service has access.
allowAnonymous: false
# Name of a Secret whose key "password" becomes raft.cluster-password, with which the nodes log in to each other.
# Empty: the chart generates one. Name one for several groups, which share it, and if you deploy with "helm template".
nodeSecret: ""
# Pods announce POD.SERVICE.NAMESPACE.svc, followed by this domain if it is set, as in cluster.local.
clusterDomain: ""

tls:
  # Name of a Secret with tls.crt, tls.key and ca.crt. Then port 6379 speaks only TLS, also between the nodes.
  secret: ""
  # Whether clients need a certificate from that CA.
  authClients: true

# Where backups and the log archive go. Set either claim or program.
backup:
  # Name of a PersistentVolumeClaim with ReadWriteMany, which user 999 can write to. It is mounted at /backup.
  claim: ""
  # Name of a ConfigMap whose key "store" is a storage program. It becomes /backup/store.
  program: ""
  # backup-every, in seconds, and backup-keep.
  every: 86400
  keep: 7

# Name of the pods' ServiceAccount, for example one whose cloud role may store backups. Empty: the namespace's default.
serviceAccountName: ""

# More options for the server, such as ["--metrics-port", "9121"].
extraArgs: []
# More entries for the pod's env, volumes and volumeMounts.
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
# The volume for /tmp, where "restore" replays the log. Empty: an emptyDir.
tmpVolume: {}

# The pods mount their volumes but run no server, so that "recover" can.
maintenance: false

# With OnDelete a pod is updated only when you delete or evict it.
updateStrategy: RollingUpdate
# How long a pod that is to stop waits while the cluster would have no majority without it. 0: it stops at once.
stopWaitSeconds: 600
# One node per machine. Turn it off only to try the chart on a single machine.
antiAffinity: true

# The memory limit decides how much data fits: see "Size memory and disk" in docs/deployment.md. In production,
# request as much, because a machine that is short of memory first evicts the pods that exceed their requests.
resources:
  requests: {cpu: 250m, memory: 256Mi}
  limits: {memory: 1Gi}
storage:
  # That section also says how much disk the data needs. The size is hard to change later.
  size: 2Gi
  # Empty: the default class.
  className: ""
