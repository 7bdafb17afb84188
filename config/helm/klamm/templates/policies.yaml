{{- $name := include "klamm.name" . -}}
{{- $selector := include "klamm.selector" . -}}
# Three replicas with `min.insync.replicas=2` can do without one node.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { {{ $selector }} }
{{- if .Values.networkPolicy.enabled }}
---
# Anyone who reaches the port of a controller can control the cluster, so only the nodes may.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
spec:
  podSelector:
    matchLabels: { {{ $selector }} }
  ingress:
    - ports: [{ port: 9092 }, { port: 9644 }{{ if (.Values.registry).enabled }}, { port: 8081 }{{ end }}{{ if (.Values.ingest).enabled }}, { port: 8082 }{{ end }}{{ if .Values.external.enabled }}, { port: 9094 }{{ end }}]
    - ports: [{ port: 9093 }{{ if include "klamm.isSecured" . }}, { port: 9091 }{{ end }}]
      from:
        - podSelector:
            matchLabels: { {{ $selector }} }
{{- end }}
