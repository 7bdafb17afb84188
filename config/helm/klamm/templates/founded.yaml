{{- /*
Empty volumes look the same at the first start and after their loss, so the difference is stored outside of them. Helm creates the
ConfigMap after the Job has succeeded, and `helm uninstall` does not delete the objects of hooks. files/start reads it.
*/ -}}
{{- $name := include "klamm.name" . -}}
{{- $recorded := lookup "v1" "ConfigMap" .Release.Namespace (printf "%s-founded" $name) -}}
{{- if and .Values.foundOnce (not .Values.maintenance) (not $recorded) -}}
{{- /* Without the labels by which the nodes avoid each other: they would also keep this pod off their machines. */ -}}
{{- $labels := deepCopy (.Values.podLabels | default dict) -}}
{{- range dig "podAntiAffinity" "requiredDuringSchedulingIgnoredDuringExecution" list (.Values.affinity | default dict) -}}
  {{- range keys (dig "labelSelector" "matchLabels" dict .) }}{{ $_ := unset $labels . }}{{ end -}}
  {{- range dig "labelSelector" "matchExpressions" list . }}{{ $_ := unset $labels .key }}{{ end -}}
{{- end -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-founding
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-weight: "-2"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  activeDeadlineSeconds: 3600
  template:
    metadata:
      labels:
        {{- toYaml $labels | nindent 8 }}
      annotations:
        {{- toYaml (.Values.podAnnotations | default dict) | nindent 8 }}
    spec:
      {{- /* A rule that keeps the nodes apart could leave no machine for this pod. */}}
      {{- with omit (.Values.affinity | default dict) "podAntiAffinity" }}
      affinity:
        {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- include "klamm.podDefaults" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: wait
          {{- include "klamm.containerDefaults" . | nindent 10 }}
          env:
            - { name: KLAMM_ADMIN_LISTEN, value: "{{ $name }}-0.{{ $name }}-nodes.{{ .Release.Namespace }}.svc:9644" }
            - { name: KLAMM_ADMIN_TLS, value: {{ not (empty .Values.console.tls) | quote }} }
          command: [sh, -c, until klamm health; do sleep 1; done]
          resources:
            requests: { cpu: 10m, memory: 64Mi }
            limits: { cpu: 250m, memory: 64Mi }
{{- end }}
{{- /* A release with another name can continue the cluster. The check of fullnameOverride needs the current one. */}}
{{- if and .Values.foundOnce (not .Values.maintenance) (ne (dig "data" "founded" "" $recorded) (include "klamm.founder" .)) }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-founded
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-weight: "-1"
data:
  founded: {{ include "klamm.founder" . }}
{{- end }}
