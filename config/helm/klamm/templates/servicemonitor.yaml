{{- $name := include "klamm.name" . -}}
{{- $monitor := .Values.metrics.serviceMonitor -}}
{{- if $monitor.enabled -}}
# For the Prometheus operator. The job is `klamm`, as the rules in docs/alerts.yml expect.
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  {{- with $monitor.labels }}
  labels:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: { {{ include "klamm.selector" . }} }
  endpoints:
    - port: admin
      interval: {{ $monitor.interval }}
      {{- if ne $name "klamm" }}
      relabelings:
        - { action: replace, targetLabel: job, replacement: klamm }
      {{- end }}
      {{- if .Values.console.tls }}
      scheme: https
      tlsConfig:
        serverName: {{ $name }}.{{ .Release.Namespace }}.svc
        ca:
          secret: { name: {{ include "klamm.tlsSecret" . }}, key: ca.crt }
      {{- end }}
{{- end }}
