{{- include "klamm.checkValues" . -}}
{{- include "klamm.checkExistingCluster" . -}}
{{- $name := include "klamm.name" . -}}
{{- $selector := include "klamm.selector" . -}}
{{- $scheme := empty .Values.console.tls | ternary "" ", scheme: HTTPS" -}}
{{- $annotations := deepCopy .Values.podAnnotations -}}
{{- with .Values.config }}{{ $_ := set $annotations "checksum/config" (sha256sum .) }}{{ end -}}
# Each node is a broker and a controller. Needs Kubernetes 1.28 or newer, for the label with the index of a pod.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ $name }}-nodes
  # No node is ready before the others run.
  podManagementPolicy: Parallel
  selector:
    matchLabels: { {{ $selector }} }
  template:
    metadata:
      labels:
        {{- merge (fromYaml $selector) .Values.podLabels | toYaml | nindent 8 }}
      {{- with $annotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      {{- include "klamm.podDefaults" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ .Values.maintenance | ternary 1 180 }}
      {{- with .Values.affinity }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: { {{ $selector }} }
        {{- if .Values.racks.enabled }}
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: { {{ $selector }} }
        {{- end }}
      containers:
        - name: klamm
          {{- include "klamm.containerDefaults" . | nindent 10 }}
          env:
            {{- include "klamm.env" . | nindent 12 }}
          {{- if .Values.maintenance }}
          command: [sleep, infinity]
          {{- else }}
          command:
            {{- include "klamm.command" . | nindent 12 }}
          readinessProbe:
            httpGet: { path: /readyz, port: admin{{ $scheme }} }
            periodSeconds: 5
          # It succeeds during recovery too, so a long start needs no probe of its own.
          livenessProbe:
            httpGet: { path: /livez, port: admin{{ $scheme }} }
            timeoutSeconds: 5
            failureThreshold: 6
          {{- if gt (int .Values.replicas) 1 }}
          lifecycle:
            # A pod is ready before its replicas are in sync, so the next one of a rolling restart waits here.
            preStop:
              exec:
                command: [sh, -c, {{ include "klamm.preStop" . | squote }}]
          {{- end }}
          {{- end }}
          ports:
            - { name: clients, containerPort: 9092 }
            - { name: controller, containerPort: 9093 }
            - { name: admin, containerPort: 9644 }
            {{- if (.Values.ingest).enabled }}
            - { name: ingest, containerPort: 8082 }
            {{- end }}
            {{- if (.Values.registry).enabled }}
            - { name: registry, containerPort: 8081 }
            {{- end }}
            {{- if include "klamm.isSecured" . }}
            - { name: internal, containerPort: 9091 }
            {{- end }}
            {{- if .Values.external.enabled }}
            - { name: external, containerPort: 9094 }
            {{- end }}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - { name: data, mountPath: /var/lib/kafka/data }
            {{- if include "klamm.hasFiles" . }}
            - { name: chart, mountPath: /etc/klamm/chart, readOnly: true }
            {{- end }}
            {{- if .Values.tls.enabled }}
            - { name: tls, mountPath: /etc/klamm/tls, readOnly: true }
            {{- end }}
            {{- if .Values.auth.enabled }}
            - { name: auth, mountPath: /etc/klamm/auth, readOnly: true }
            {{- end }}
            {{- with .Values.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      {{- if or (include "klamm.hasFiles" .) .Values.tls.enabled .Values.extraVolumes }}
      volumes:
        {{- if include "klamm.hasFiles" . }}
        - name: chart
          configMap: { name: {{ $name }}-files }
        {{- end }}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret: { secretName: {{ include "klamm.tlsSecret" . }} }
        {{- end }}
        {{- if .Values.auth.enabled }}
        - name: auth
          secret: { secretName: {{ include "klamm.authSecret" . }} }
        {{- end }}
        {{- with .Values.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- end }}
  # Kubernetes keeps these claims when the StatefulSet shrinks or is deleted.
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ .Values.persistence.size }} }
