# Number of nodes. Three tolerate the loss of one, five the loss of two. 0 stops all nodes. Volumes are never deleted. Change
# it with `helm upgrade`, which also removes the members of pods that disappear; `kubectl scale` does not.
replicas: 3
# Number of nodes that create the cluster at its installation; further ones join it. It cannot change later. If all of
# these lose their volumes while no further node runs, they start a new, empty cluster.
initialReplicas: 3

image:
  repository: millstream
  # Default: appVersion of the chart.
  tag: ""
  # Such as sha256:0123... It selects the image, whatever the tag is.
  digest: ""
  pullPolicy: IfNotPresent

# After an upgrade, the cluster keeps the formats of the previous version until `millstream cluster finish-upgrade`. Until then,
# `helm rollback` or the previous image takes the upgrade back. It can stay on.
manualUpgrade: false

# Objects are named RELEASE-millstream. The first value replaces "millstream", also in the labels, and the second one the whole name.
# Neither can change later.
nameOverride: ""
fullnameOverride: ""

# "::" is IPv6 and IPv4, and "0.0.0.0" only IPv4. An image before 0.7.0 needs the latter on a kernel without any support for IPv6.
listenHost: "::"

auth:
  # Secret with the keys username and password, of the first administrator, and cluster-secret, at least 16 bytes that nodes
  # prove to each other. The chart creates one if this is empty. Set it if a tool renders the chart without access to
  # Kubernetes, such as Argo CD: each rendering would contain new passwords.
  existingSecret: ""

tls:
  # Secret with the keys tls.crt, tls.key and ca.crt, as cert-manager creates it. All ports but 7480 then use TLS. For a release
  # "streams" in the namespace "shop", the certificate needs the names streams-millstream.shop.svc and
  # *.streams-millstream-nodes.shop.svc. If it lists usages, it needs "server auth"; with an image before 0.6.0 or with
  # MILLSTREAM_TLS_CLIENT_AUTH, also "client auth".
  existingSecret: ""

# To change either later, see "Enlarge the volumes" in docs/operations/kubernetes.md.
persistence:
  size: 20Gi
  # Default: that of Kubernetes. Each write waits for an fsync on a majority of the volumes.
  storageClass: ""

# The limit fits the defaults of a node: 700 MiB with 10 million entries of 100 bytes, twice the 1 GiB of maxmemory for values that
# are not streams, and 3 GiB for the largest request. Change it together with maxmemory; a node logs a warning if they do
# not fit. The request fits a node that has only streams. See docs/operations/sizing.md.
resources:
  requests:
    cpu: 500m
    memory: 1Gi
  limits:
    memory: 6Gi

# A restarted node is ready no sooner than this, and only when it has caught up. A rollout stops the next node after that.
readinessDelaySeconds: 10

# Further environment variables. Each flag of millstream-node has one, such as MILLSTREAM_CHECKPOINT_LOG_BYTES.
extraEnv: []
# Further volumes of the nodes, and where they are mounted. /tmp is an emptyDir unless one of these replaces it.
extraVolumes: []
extraVolumeMounts: []

# How Redis clients find a node; see docs/guide/failover.md.
redis:
  # standalone, one-primary or cluster. Sentinel works in each mode.
  mode: standalone
  # Port 26379 of each node is only a Sentinel. An image before 0.4.0 does not open it.
  sentinelPort: true
  # The address at which clients reach that port of a node. Default: the host of `advertise`, with port 26379.
  sentinelAdvertise: ""
  sentinelName: mymaster
  # Clients of Sentinel need no login to find the leader.
  sentinelWithoutAuth: false
  # The address that Sentinel and the cluster protocol name for a node. Default: the DNS name of its pod, with port 7379. For
  # clients outside Kubernetes, give each pod an address, such as "$(POD_NAME).example.net:7379", and add it to the certificate.
  advertise: ""

# For clients inside Kubernetes. Redis and HTTP clients may also use a load balancer; gRPC clients must reach the pods.
service:
  type: ClusterIP
  annotations: {}

# Port 7420 also serves the API over HTTP and JSON, with the same users and certificate; see docs/guide/http.md. The nodes require a
# login, so clients may use any host name.
httpApi: false

# The console for browsers, on port 7424 of each node and of the Service RELEASE-millstream-console. It has the users and the
# certificate of the other client ports.
console:
  enabled: false
  # Further host names under which browsers reach it, such as that of an Ingress. It always accepts localhost, IP addresses, and
  # the names of that Service and of the pods that end in .svc.
  hosts: []

metrics:
  # Secret with the key token, at least 16 bytes: the bearer token for /metrics. The chart creates RELEASE-millstream-metrics if
  # this is empty. Set it if you need auth.existingSecret.
  existingSecret: ""

# Needs the Prometheus operator, which then sends that token.
podMonitor:
  enabled: false
  labels: {}

# Needs a network plugin that enforces policies. Only nodes may then connect to the port for nodes.
networkPolicy:
  enabled: false
  # Who may connect to the ports for gRPC, the HTTP API and Redis besides the nodes and jobs of this release, as in `from` of a
  # NetworkPolicy. Empty: everyone.
  clients: []
  # The same for port 7480, with the metrics. Empty: no other pod.
  monitoring: []
  # The same for port 7424, with the console. Empty: no other pod; `kubectl port-forward` needs no rule.
  console: []

# A continuous backup; see docs/operations/archive.md.
archive:
  # s3://BUCKET/PREFIX. Empty: there is no archive.
  url: ""
  window: 7d
  # Empty: Amazon's, in this region.
  endpoint: ""
  region: ""
  # Addresses the bucket as BUCKET.HOST instead of HOST/BUCKET.
  virtualHosted: false
  # s3, kms or kms:KEY. Empty: the default of the bucket.
  encryption: ""
  # A Secret whose key `credentials` has the lines `aws_access_key_id = ...` and `aws_secret_access_key = ...`.
  existingSecret: ""
  # Gets credentials from the cloud's metadata service or token service instead.
  cloudRole: false

# The account of the nodes and of the job of a restore. A cloud binds the role for archive.cloudRole to it.
serviceAccount:
  create: false
  # Empty: with `create` the name of the StatefulSet, and otherwise the default account of the namespace.
  name: ""
  # For an account that the chart creates, such as eks.amazonaws.com/role-arn.
  annotations: {}

backup:
  # An existing PersistentVolumeClaim for the backups. Empty: no backups are made.
  existingClaim: ""
  # Each schedule is a CronJob that replaces the file NAME.backup when its new backup is complete. Names have at most 10
  # characters. Times are those of the Kubernetes controllers, usually UTC.
  schedules:
    - { name: daily, schedule: "0 3 * * *" }
    - { name: weekly, schedule: "0 5 * * 0" }
  # Leaves out the offloaded entries, so that a restore needs the archive for them.
  withoutOffloaded: false
  # With `replicas: 0`: a job makes a backup from this claim of a node, without a majority and without a password. See "A lost
  # majority" in docs/operations/kubernetes-backup.md.
  fromClaim: ""
  # The name of that backup on existingClaim. The job replaces no file.
  toFile: last.backup

# See "Restore" in docs/operations/kubernetes-backup.md.
restore:
  # Nodes with empty volumes restore this point of the archive, and form a new cluster: latest, before:TIME, before-index:N or
  # index:N. The next three values belong to it.
  point: ""
  # The s3:// URL of that archive, which may have its own region and endpoint. Empty: archive.url.
  from: ""
  # The keys for `from`, in the form of archive.existingSecret. Empty: those of the archive.
  existingSecret: ""
  # The id of the cluster, if the archive has several.
  sourceCluster: ""

  # A file on backup.existingClaim, or the s3:// URL of an archive. While this is set, the chart has no nodes, but a job that fills
  # the volume of the first one.
  file: ""
  # Further flags of `millstream-node restore`, such as --before=2026-12-26T14:05Z.
  extraArgs: []
  # Leaves out the users of the backup, so that the cluster gets the administrator of the Secret.
  withoutUsers: false

podAnnotations: {}
podLabels: {}

# For nodes and jobs. null removes a key: on OpenShift, which assigns them, runAsUser, runAsGroup and fsGroup.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]

# The rest is part of the specification of pods.
imagePullSecrets: []
nodeSelector: {}
tolerations: []
priorityClassName: ""
# Default: nodes prefer machines and zones without another one.
affinity: {}
# A node stays Pending rather than share a machine with another one. This adds to `affinity`.
requireSeparateMachines: false
# A constraint without a labelSelector counts the nodes of this release.
topologySpreadConstraints: []
