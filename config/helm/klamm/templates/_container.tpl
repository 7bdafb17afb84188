{{/* The environment and the commands of a node. Kubernetes replaces $(NAME), and the broker replaces ${env:NAME}. */}}

{{- define "klamm.env" -}}
{{- $name := include "klamm.name" . -}}
- name: NODE_ID
  valueFrom:
    fieldRef: { fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']" }
- name: NAMESPACE
  valueFrom:
    fieldRef: { fieldPath: metadata.namespace }
- { name: DOMAIN, value: {{ $name }}-nodes.$(NAMESPACE).svc }
- { name: KLAMM_LOG_FORMAT, value: json }
- name: KLAMM_ADMIN_PASSWORD
  valueFrom:
    secretKeyRef: { name: {{ .Values.console.secretName | default (printf "%s-console" $name) }}, key: password, optional: true }
{{- with .Values.maxSize }}
- { name: KLAMM_STORAGE_MAX_SIZE, value: {{ quote . }} }
{{- end }}
{{- if .Values.console.write }}
- { name: KLAMM_ADMIN_WRITE, value: "true" }
{{- end }}
{{- if (.Values.ingest).enabled }}
- { name: KLAMM_INGEST_LISTEN, value: ":8082" }
{{- end }}
{{- if (.Values.ingest).allowAnonymous }}
- { name: KLAMM_INGEST_OPEN, value: "true" }
{{- end }}
{{- if (.Values.registry).enabled }}
- { name: KLAMM_REGISTRY_LISTEN, value: ":8081" }
{{- end }}
{{- if kindIs "bool" .Values.console.tls }}
- { name: KLAMM_ADMIN_TLS, value: {{ quote .Values.console.tls }} }
{{- end }}
{{- if include "klamm.hasFiles" . }}
- { name: CLUSTER_NAME, value: {{ $name }} }
- { name: REPLICAS, value: {{ quote .Values.replicas }} }
{{- end }}
{{- if .Values.foundOnce }}
- name: FOUNDED
  valueFrom:
    configMapKeyRef: { name: {{ $name }}-founded, key: founded, optional: true }
{{- end }}
{{- if .Values.racks.enabled }}
- name: ZONE
  valueFrom:
    fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" }
{{- end }}
{{- if and .Values.external.enabled (not .Values.external.host) }}
- name: HOST_IP
  valueFrom:
    fieldRef: { fieldPath: status.hostIP }
{{- end }}
{{- if .Values.auth.enabled }}
- { name: KLAMM_SECURITY_FIRST_USERS, value: /etc/klamm/auth/users }
- name: NODE_PASSWORD
  valueFrom:
    secretKeyRef: { name: {{ include "klamm.authSecret" . }}, key: node-password }
{{- end }}
{{- with .Values.topics }}
- name: KAFKA_CREATE_TOPICS
  value: |-
    {{- range $topic, $keys := . }}
    {{ $topic }}{{ range $key, $value := $keys }}:{{ $key }}={{ kindIs "string" $value | ternary $value (toJson $value) }}{{ end }}
    {{- end }}
{{- end }}
{{- with .Values.extraEnv }}
{{ toYaml . }}
{{- end }}
{{- end -}}

{{- define "klamm.command" -}}
{{- $name := include "klamm.name" . -}}
{{- $protocol := include "klamm.securityProtocol" . -}}
{{- $controllers := list -}}
{{- range until (int .Values.replicas) -}}
  {{- $controllers = append $controllers (printf "%d@%s-%d.$(DOMAIN):9093" . $name .) -}}
{{- end -}}
{{- if include "klamm.hasFiles" . -}}
- sh
- /etc/klamm/chart/start
{{ end -}}
- klamm
- serve
- --node-id=$(NODE_ID)
- --data-dir=/var/lib/kafka/data/klamm
- --listen={{ $protocol }}://:9092
- --listen=CONTROLLER://:9093
- --advertise={{ $protocol }}://{{ $name }}-$(NODE_ID).$(DOMAIN):9092
- --advertise=CONTROLLER://{{ $name }}-$(NODE_ID).$(DOMAIN):9093
- --override=controller.listener.names=CONTROLLER
- --controllers={{ join "," $controllers }}
- --admin-listen=:9644
{{- if include "klamm.isSecured" . }}
- --listen=INTERNAL://:9091
- --advertise=INTERNAL://{{ $name }}-$(NODE_ID).$(DOMAIN):9091
{{- end }}
{{- if .Values.external.enabled }}
{{- $host := .Values.external.host | replace "{id}" "$(NODE_ID)" | default "$(HOST_IP)" }}
{{- /* Kubernetes cannot add numbers, so the ID becomes the last digit. */}}
{{- $nodePort := printf "%d$(NODE_ID)" (div .Values.external.firstNodePort 10) }}
- --listen=EXTERNAL://:9094
- --advertise=EXTERNAL://{{ $host }}:{{ eq .Values.external.type "NodePort" | ternary $nodePort "9094" }}
{{- end }}
{{- if .Values.config }}
- --config=/etc/klamm/chart/klamm.toml
{{- end }}
{{- $settings := include "klamm.settings" . | fromYaml }}
{{- range $setting, $value := .Values.settings }}
  {{- /* toString would write large numbers with an exponent. */}}
  {{- $_ := set $settings $setting (kindIs "string" $value | ternary $value (toJson $value) | replace "$" "$$") }}
{{- end }}
{{- range $setting, $value := $settings }}
- {{ printf "--override=%s=%s" $setting $value | quote }}
{{- end }}
{{- end -}}

{{/* The broker settings that follow from the values, as YAML. `settings` takes precedence. */}}
{{- define "klamm.settings" -}}
{{- $protocol := include "klamm.securityProtocol" . -}}
{{- if or (include "klamm.isSecured" .) .Values.external.enabled }}
listener.security.protocol.map: {{ printf "%[1]s:%[1]s,CONTROLLER:%[1]s,INTERNAL:%[1]s,EXTERNAL:%[1]s" $protocol }}
inter.broker.listener.name: {{ if include "klamm.isSecured" . }}INTERNAL{{ else }}PLAINTEXT{{ end }}
{{- end }}
{{- if .Values.racks.enabled }}
broker.rack: $(ZONE)
replica.selector.class: org.apache.kafka.common.replica.RackAwareReplicaSelector
{{- end }}
{{- if .Values.tls.enabled }}
ssl.keystore.location: /etc/klamm/tls/tls.crt
ssl.truststore.location: /etc/klamm/tls/ca.crt
{{- end }}
{{- if .Values.auth.enabled }}
sasl.enabled.mechanisms: SCRAM-SHA-512,SCRAM-SHA-256
# SCRAM users exist only when the cluster runs.
sasl.mechanism.controller.protocol: PLAIN
sasl.mechanism.inter.broker.protocol: PLAIN
{{- range list "controller" "internal" }}
listener.name.{{ . }}.sasl.enabled.mechanisms: PLAIN
listener.name.{{ . }}.plain.sasl.jaas.config: >-
  org.apache.kafka.common.security.plain.PlainLoginModule required
  username="klamm_node" password="${env:NODE_PASSWORD}" user_klamm_node="${env:NODE_PASSWORD}";
{{- end }}
{{- else if .Values.tls.enabled }}
listener.name.controller.ssl.client.auth: required
listener.name.internal.ssl.client.auth: required
{{- end }}
{{- if .Values.auth.acls }}
authorizer.class.name: org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users: {{ prepend .Values.auth.superUsers "User:klamm_node" | join ";User:" | quote }}
{{- end }}
{{- end -}}

{{/* A shell command that waits until the cluster works without this node. The pipe keeps the password out of the process list. */}}
{{- define "klamm.preStop" -}}
{{- if .Values.auth.enabled }}echo "sasl.password=$NODE_PASSWORD" | {{ end -}}
klamm cluster ready-to-restart "$NODE_ID" --wait 2min
{{- if include "klamm.isSecured" . }} -b "{{ include "klamm.securityProtocol" . }}://{{ include "klamm.name" . }}-$NODE_ID.$DOMAIN:9091"{{ end }}
{{- if .Values.tls.enabled }} -X ssl.ca.location=/etc/klamm/tls/ca.crt{{ end }}
{{- if .Values.auth.enabled }} -X sasl.mechanism=PLAIN -X sasl.username=klamm_node --client-config /dev/stdin
{{- else if .Values.tls.enabled }} -X ssl.certificate.location=/etc/klamm/tls/tls.crt -X ssl.key.location=/etc/klamm/tls/tls.key
{{- end }}
{{- end -}}

{{/* What the pods of the nodes share with that of the hook. */}}
{{- define "klamm.podDefaults" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  {{- toYaml .Values.podSecurityContext | nindent 2 }}
{{- range $key, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" "serviceAccountName" }}
{{- if $value }}
{{ toYaml (dict $key $value) }}
{{- end }}
{{- end }}
{{- end -}}

{{- define "klamm.containerDefaults" -}}
image: {{ include "klamm.image" . }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end -}}
