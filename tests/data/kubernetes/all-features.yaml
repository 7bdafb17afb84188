# Values that turn on every part of the chart.
persistence: { size: 100Gi, storageClass: fast }
imagePullSecrets: [{ name: registry }]
racks: { enabled: true }
tls: { enabled: true, issuerRef: { kind: ClusterIssuer, name: internal } }
auth: { enabled: true, acls: true, superUsers: [alice] }
external:
  enabled: true
  host: kafka-{id}.example.com
  annotations: { external-dns.alpha.kubernetes.io/hostname: "kafka-{id}.example.com" }
  loadBalancerSourceRanges: [10.0.0.0/8]
console: { write: true, tls: true }
metrics:
  serviceMonitor: { enabled: true, labels: { release: prometheus } }
settings:
  log.retention.ms: 1209600000
  auto.create.topics.enable: false
config: |
  [topics]
  partitions = 4
podAnnotations: { owner: shop }
serviceAccountName: bucket-writer
podLabels: { team: shop }
nodeSelector: { disk: ssd }
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - { topologyKey: kubernetes.io/hostname, labelSelector: { matchLabels: { team: shop } } }
tolerations: [{ key: brokers, operator: Exists }]
priorityClassName: high
extraEnv: [{ name: KLAMM_ADMIN_USERS, value: alice }]
extraVolumes: [{ name: scratch, emptyDir: {} }]
extraVolumeMounts: [{ name: scratch, mountPath: /scratch }]
