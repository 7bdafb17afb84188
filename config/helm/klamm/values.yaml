# The manual is docs/operations/kubernetes.md.

# For `condition: klamm.enabled` in a parent chart.
enabled: true
# The name of the StatefulSet and of the Service for clients. By default RELEASE-klamm, or klamm for a release of that name.
# It is part of the names of the volume claims, so it cannot change.
fullnameOverride: ""

# 1, 3 or 5 nodes, each a broker and a controller.
replicas: 3
# Before you lower `replicas`: the IDs of the nodes that you have drained and removed from the quorum.
removedNodes: []
# Records in the ConfigMap NAME-founded that the cluster exists. From then on, empty volumes cannot found another one.
foundOnce: true
# Runs the pods without their brokers, for commands that need a stopped node.
maintenance: false

image:
  # Where you have pushed the image for production.
  repository: localhost/klamm
  tag: 0.4.0
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The volume of each node. Kubernetes refuses later changes of these values.
persistence:
  size: 20Gi
  # Empty for the default class.
  storageClass: ""

# The most that a node keeps on its volume, such as "80%" or "15GiB". The largest topics then give up their oldest records.
maxSize: ""

racks:
  # Spreads the pods over zones, and makes the zone of each its rack. Needs Kubernetes 1.35.
  enabled: false

tls:
  enabled: false
  # A Secret with tls.crt, tls.key and ca.crt. By default NAME-tls.
  secretName: ""
  # Lets cert-manager create that Secret, such as { kind: ClusterIssuer, name: internal }.
  issuerRef: {}
  # The DNS domain of Kubernetes, for the names in that certificate.
  clusterDomain: cluster.local

auth:
  # Clients log in with SCRAM.
  enabled: false
  # A Secret with `users`, a line NAME:PASSWORD for each first user, and `node-password`. By default NAME-auth.
  secretName: ""
  # Users may do only what an ACL allows, except for the super users.
  acls: false
  superUsers: []

# A Service for each node, for clients outside Kubernetes.
external:
  enabled: false
  # LoadBalancer, on port 9094, or NodePort.
  type: LoadBalancer
  # The name that a node advertises, with {id} for its ID. For NodePort, the default is the IPv4 address of its machine.
  host: ""
  # The port of node 0, a multiple of 10. The other nodes have the following ones.
  firstNodePort: 30090
  # Of each Service. Values can contain {id}.
  annotations: {}
  loadBalancerSourceRanges: []
  # Allows access from outside without a login.
  allowAnonymous: false

registry:
  # Serves a schema registry on port 8081, with the TLS of the console. Applications log in as the users of `auth`.
  enabled: false

ingest:
  # Takes records over HTTP on port 8082, with the TLS of the console. Senders log in as the users of `auth`.
  enabled: false
  # Allows writing there without a login.
  allowAnonymous: false

console:
  # A Secret with `password`. By default NAME-console. Without it, the console rejects all requests.
  secretName: ""
  # Allows changes in the console.
  write: false
  # Serves console, metrics and health over HTTPS, with the certificate in `tls`. With `tls.enabled`, you must choose true or false if the
  # registry, `ingest` or the console takes Kafka's passwords.
  tls: null

metrics:
  # For the Prometheus operator.
  serviceMonitor:
    enabled: false
    interval: 15s
    labels: {}

networkPolicy:
  # Only the nodes can reach the ports for controllers and replication.
  enabled: true

# Topics to create unless they exist, such as { orders: { partitions: 6, replication: 3, retention.ms: 30d } }.
topics: {}
# Broker settings by their names in server.properties, such as { num.partitions: 6 }.
settings: {}
# The content of a klamm.toml, for Klamm's own keys, such as those of mirrors. It is stored in a ConfigMap.
config: ""

# These go into the pods as they are. A node with 1,000 partitions needs under 64 MB, also at its start. The rest is for buffers, which
# take up to 400 MiB, or follow a memory limit.
resources:
  requests: { cpu: 250m, memory: 512Mi }
podSecurityContext:
  runAsNonRoot: true
  fsGroup: 1000
  # Changing the owner of every file at each start is slow with many partitions.
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }
podAnnotations: {}
podLabels: {}
nodeSelector: {}
affinity: {}
tolerations: []
priorityClassName: ""
# An existing service account, whose cloud role gives access to a bucket.
serviceAccountName: ""
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
