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
