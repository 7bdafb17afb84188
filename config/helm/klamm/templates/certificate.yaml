{{- $name := include "klamm.name" . -}}
{{- if .Values.tls.issuerRef -}}
# For cert-manager. The nodes read a renewed certificate without a restart.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}
spec:
  secretName: {{ include "klamm.tlsSecret" . }}
  issuerRef:
    {{- toYaml .Values.tls.issuerRef | nindent 4 }}
  commonName: {{ $name }}
  usages: [digital signature, key encipherment, server auth, client auth]
  privateKey: { encoding: PKCS8 }
  {{- $domain := printf "%s.svc" .Release.Namespace }}
  {{- $hosts := list $name (printf "%s.%s" $name $domain) (printf "*.%s-nodes.%s" $name $domain) }}
  {{- $fullDomain := printf "%s.%s" $domain (.Values.tls.clusterDomain | default "cluster.local") }}
  {{- $hosts = concat $hosts (list (printf "%s.%s" $name .Release.Namespace) (printf "%s.%s" $name $fullDomain)) }}
  {{- $hosts = append $hosts (printf "*.%s-nodes.%s" $name $fullDomain) }}
  {{- if and .Values.external.enabled (regexMatch `^[0-9.]+$` .Values.external.host) }}
  ipAddresses: [{{ quote .Values.external.host }}]
  {{- else if .Values.external.enabled }}
    {{- range until (int .Values.replicas) }}
      {{- $hosts = append $hosts (replace "{id}" (toString .) $.Values.external.host) }}
    {{- end }}
  {{- end }}
  dnsNames:
    {{- uniq $hosts | toYaml | nindent 4 }}
{{- end }}
