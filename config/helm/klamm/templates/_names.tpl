{{/* Names and labels. Those of a release named klamm are the ones in config/kubernetes, and must not change. */}}

{{- define "klamm.name" -}}
{{- $default := eq .Release.Name .Chart.Name | ternary .Release.Name (printf "%s-%s" .Release.Name .Chart.Name) -}}
{{- .Values.fullnameOverride | default $default -}}
{{- end -}}

{{/* The full name, because the immutable selector of config/kubernetes would match the pods of every release that used "klamm". */}}
{{- define "klamm.selector" -}}
app.kubernetes.io/name: {{ include "klamm.name" . }}
{{- end -}}

{{- define "klamm.image" -}}
{{ .Values.image.repository }}{{ with .Values.image.tag }}:{{ . }}{{ end }}
{{- end -}}

{{- define "klamm.tlsSecret" -}}
{{ .Values.tls.secretName | default (printf "%s-tls" (include "klamm.name" .)) }}
{{- end -}}

{{- define "klamm.authSecret" -}}
{{ .Values.auth.secretName | default (printf "%s-auth" (include "klamm.name" .)) }}
{{- end -}}

{{/* For parent charts too: include "klamm.bootstrapServers" .Subcharts.klamm */}}
{{- define "klamm.bootstrapServers" -}}
{{ include "klamm.name" . }}.{{ .Release.Namespace }}.svc:9092
{{- end -}}

{{/* The protocol of all listeners, and the name of the one for clients. */}}
{{- define "klamm.securityProtocol" -}}
{{ if .Values.auth.enabled }}SASL_{{ end }}{{ .Values.tls.enabled | ternary "SSL" "PLAINTEXT" }}
{{- end -}}

{{/* Not empty if the nodes authenticate each other. They then replicate through a listener of their own. */}}
{{- define "klamm.isSecured" -}}
{{ if or .Values.tls.enabled .Values.auth.enabled }}true{{ end }}
{{- end -}}

{{/* Not empty if the pods need the start script or a klamm.toml. */}}
{{- define "klamm.hasFiles" -}}
{{ if or .Values.foundOnce .Values.racks.enabled .Values.auth.enabled .Values.config }}true{{ end }}
{{- end -}}
