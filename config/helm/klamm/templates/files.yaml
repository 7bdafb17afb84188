{{- if include "klamm.hasFiles" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "klamm.name" . }}-files
data:
  start: |
    {{- .Files.Get "files/start" | trim | nindent 4 }}
  {{- with .Values.config }}
  klamm.toml: {{ quote . }}
  {{- end }}
{{- end }}
