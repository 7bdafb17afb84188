{{- $name := include "klamm.name" . -}}
{{- $selector := include "klamm.selector" . -}}
# The bootstrap address of clients: {{ $name }}:9092.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
spec:
  selector: { {{ $selector }} }
  ports:
    - { name: clients, port: 9092 }
    {{- if (.Values.ingest).enabled }}
    - { name: ingest, port: 8082 }
    {{- end }}
    {{- if (.Values.registry).enabled }}
    - { name: registry, port: 8081 }
    {{- end }}
---
# A name for each node. The controllers need these names before any of them is ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes
  labels: { {{ $selector }} }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { {{ $selector }} }
  ports:
    - { name: clients, port: 9092 }
    - { name: controller, port: 9093 }
    - { name: admin, port: 9644 }
    {{- if include "klamm.isSecured" . }}
    - { name: internal, port: 9091 }
    {{- end }}
