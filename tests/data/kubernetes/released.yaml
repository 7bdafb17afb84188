# The manifests of config/kubernetes in release 401efa2.
# Three nodes, each a broker and a controller. Needs Kubernetes 1.28 or newer, for the label with the index of a pod.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: klamm
spec:
  replicas: 3
  serviceName: klamm-nodes
  # No node is ready before the others run.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { app.kubernetes.io/name: klamm }
  template:
    metadata:
      labels: { app.kubernetes.io/name: klamm }
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 180
      securityContext:
        runAsNonRoot: true
        fsGroup: 1000
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: { app.kubernetes.io/name: klamm }
      containers:
        - name: klamm
          image: klamm
          imagePullPolicy: IfNotPresent
          env:
            - name: NODE_ID
              valueFrom:
                fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" }
            - name: NAMESPACE
              valueFrom:
                fieldRef: { fieldPath: metadata.namespace }
            - { name: DOMAIN, value: klamm-nodes.$(NAMESPACE).svc }
            - { name: KLAMM_LOG_FORMAT, value: json }
            - name: KLAMM_ADMIN_PASSWORD
              valueFrom:
                secretKeyRef: { name: klamm-console, key: password, optional: true }
          command:
            - klamm
            - serve
            - --node-id=$(NODE_ID)
            - --data-dir=/var/lib/kafka/data/klamm
            - --listen=PLAINTEXT://:9092
            - --listen=CONTROLLER://:9093
            - --advertise=PLAINTEXT://klamm-$(NODE_ID).$(DOMAIN):9092
            - --advertise=CONTROLLER://klamm-$(NODE_ID).$(DOMAIN):9093
            - --override=controller.listener.names=CONTROLLER
            - --controllers=0@klamm-0.$(DOMAIN):9093,1@klamm-1.$(DOMAIN):9093,2@klamm-2.$(DOMAIN):9093
            - --admin-listen=:9644
          ports:
            - { name: clients, containerPort: 9092 }
            - { name: controller, containerPort: 9093 }
            - { name: admin, containerPort: 9644 }
          readinessProbe:
            httpGet: { path: /readyz, port: admin }
            periodSeconds: 5
          # It succeeds during recovery too, so a long start needs no probe of its own.
          livenessProbe:
            httpGet: { path: /livez, port: admin }
            timeoutSeconds: 5
            failureThreshold: 6
          lifecycle:
            # A pod is ready before its replicas are in sync, so the next one of a rolling restart waits here.
            preStop:
              exec:
                command: [sh, -c, klamm cluster ready-to-restart "$NODE_ID" --wait 2min]
          resources:
            requests: { cpu: 250m, memory: 512Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: data, mountPath: /var/lib/kafka/data }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: { storage: 20Gi }
---
# The bootstrap address of clients: klamm:9092.
apiVersion: v1
kind: Service
metadata:
  name: klamm
spec:
  selector: { app.kubernetes.io/name: klamm }
  ports:
    - { name: clients, port: 9092 }
---
# A name for each node. The controllers need these names before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: klamm-nodes
  labels: { app.kubernetes.io/name: klamm }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app.kubernetes.io/name: klamm }
  ports:
    - { name: clients, port: 9092 }
    - { name: controller, port: 9093 }
    - { name: admin, port: 9644 }
---
# The quorum and `min.insync.replicas=2` need two nodes.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: klamm
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app.kubernetes.io/name: klamm }
---
# Anyone who reaches the port of a controller can control the cluster, so only the nodes may.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: klamm
spec:
  podSelector:
    matchLabels: { app.kubernetes.io/name: klamm }
  ingress:
    - ports: [{ port: 9092 }, { port: 9644 }]
    - ports: [{ port: 9093 }]
      from:
        - podSelector:
            matchLabels: { app.kubernetes.io/name: klamm }
---
# For the Prometheus operator. The label makes the job `klamm`, as the rules in docs/alerts.yml expect.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: klamm
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: { app.kubernetes.io/name: klamm }
  endpoints:
    - { port: admin, interval: 15s }
