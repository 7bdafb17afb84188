{{/* Refuses values that values.schema.json cannot rule out with a useful message. */}}
{{- define "klamm.checkValues" -}}
{{- $name := include "klamm.name" . -}}
{{- if not (regexMatch "^[a-z]([a-z0-9-]{0,50}[a-z0-9])?$" $name) -}}
  {{- fail (printf "cannot use the name %s: set fullnameOverride to at most 52 lowercase letters, digits and hyphens, with a letter first" $name) -}}
{{- end -}}
{{- if has $name (list "y" "n" "yes" "no" "on" "off" "true" "false" "null") -}}
  {{- fail (printf "cannot use the name %s, which is no text in YAML: set another fullnameOverride" $name) -}}
{{- end -}}
{{- if hasKey (.Values.podLabels | default dict) "app.kubernetes.io/name" -}}
  {{- fail "podLabels cannot set app.kubernetes.io/name: it selects the pods" -}}
{{- end -}}
{{- if and (or .Values.tls.secretName .Values.tls.issuerRef .Values.console.tls) (not .Values.tls.enabled) -}}
  {{- fail "tls.secretName, tls.issuerRef and console.tls need tls.enabled" -}}
{{- end -}}
{{- /* The nodes would refuse to start, and an upgrade would have stopped the first of them by then. */ -}}
{{- if and .Values.tls.enabled (not (kindIs "bool" .Values.console.tls)) -}}
  {{- $takesPasswords := regexMatch `(?m)(^|[{,.])[ \t]*(acls[ \t]*=[ \t]*true|users[ \t]*=[ \t]*["'][^"'])` (.Values.config | default "") -}}
  {{- $hasListener := or (.Values.registry).enabled (.Values.ingest).enabled (regexMatch `(?m)^[ \t]*\[?(registry|ingest)[].]` (.Values.config | default "")) -}}
  {{- range .Values.extraEnv -}}
    {{- $takesPasswords = or $takesPasswords (has .name (list "KLAMM_ADMIN_USERS" "KLAMM_ADMIN_ACLS")) -}}
    {{- $hasListener = or $hasListener (has .name (list "KLAMM_REGISTRY_LISTEN" "KLAMM_INGEST_LISTEN")) -}}
  {{- end -}}
  {{- if or $takesPasswords (and $hasListener .Values.auth.enabled) -}}
    {{- fail "clients use TLS, but the registry, ingest or the console would take their passwords over plain HTTP: set console.tls=true, which also puts metrics and health checks on HTTPS, or console.tls=false if a proxy or a mesh encrypts the traffic" -}}
  {{- end -}}
{{- end -}}
{{- if and (.Values.ingest).enabled (not (or .Values.auth.enabled .Values.ingest.allowAnonymous (contains "ingest.webhook" (.Values.config | default "")))) -}}
  {{- fail "nobody could write over HTTP: set auth.enabled=true or ingest.allowAnonymous=true, or add a webhook to config" -}}
{{- end -}}
{{- if and (or .Values.auth.secretName .Values.auth.acls) (not .Values.auth.enabled) -}}
  {{- fail "auth.secretName and auth.acls need auth.enabled" -}}
{{- end -}}
{{- if ne .Values.auth.acls (not (empty .Values.auth.superUsers)) -}}
  {{- fail "set auth.acls and auth.superUsers together: a super user must create the first ACLs" -}}
{{- end -}}

{{- $external := .Values.external -}}
{{- if $external.enabled -}}
  {{- if not (or .Values.auth.enabled $external.allowAnonymous) -}}
    {{- fail "external.enabled would let anyone read and delete all topics: set auth.enabled, or external.allowAnonymous" -}}
  {{- end -}}
  {{- if and (eq $external.type "LoadBalancer") (not (contains "{id}" $external.host)) -}}
    {{- fail "each load balancer needs a name of its own: set external.host, such as kafka-{id}.example.com" -}}
  {{- end -}}
  {{- if and (eq $external.type "NodePort") $external.loadBalancerSourceRanges -}}
    {{- fail "external.loadBalancerSourceRanges does not protect node ports: use the type LoadBalancer, or a firewall" -}}
  {{- end -}}
  {{- if and .Values.tls.enabled (not $external.host) -}}
    {{- fail "with tls.enabled, set external.host to a name in the certificate" -}}
  {{- end -}}
{{- end -}}

{{- /* These could move data off the volume, or let a node found a cluster of its own. */ -}}
{{- $reserved := `^((node|broker)\.id|process\.roles|(metadata\.)?log\.dirs?|(advertised\.)?listeners|controller\.(listener\.names|quorum\.(voters|bootstrap\.servers)))$` -}}
{{- range $setting, $value := .Values.settings -}}
  {{- if regexMatch $reserved $setting -}}
    {{- fail (printf "settings cannot contain %s: the chart manages it" $setting) -}}
  {{- else if and $.Values.auth.acls (eq $setting "super.users") -}}
    {{- fail "settings cannot contain super.users: it would lock out the nodes. Use auth.superUsers" -}}
  {{- else if and (kindIs "float64" $value) (regexMatch `^-?[0-9]{16}` (toJson $value)) -}}
    {{- fail (printf "write the value of %s in quotes: Helm rounds such large numbers" $setting) -}}
  {{- end -}}
{{- end -}}
{{- range regexFindAll `(?m)^[ \t]*["']?[a-z.]+` (.Values.config | default "") -1 -}}
  {{- $setting := trimAll " \t\"'" . -}}
  {{- if regexMatch $reserved $setting -}}
    {{- fail (printf "config cannot contain %s: the chart manages it" $setting) -}}
  {{- end -}}
{{- end -}}
{{- $variables := list "NODE_ID" "NAMESPACE" "DOMAIN" "CLUSTER_NAME" "REPLICAS" "FOUNDED" "STORAGE_FORMAT_ARGS" "KAFKA_INITIAL_CONTROLLERS" -}}
{{- range .Values.extraEnv -}}
  {{- if or (has .name $variables) (regexMatch $reserved (trimPrefix "KAFKA_" .name | lower | replace "_" ".")) -}}
    {{- fail (printf "extraEnv cannot contain %s: the chart manages it" .name) -}}
  {{- end -}}
{{- end -}}
{{- range .Values.extraVolumeMounts -}}
  {{- if hasPrefix "/var/lib/kafka/data/" (printf "%s/" (clean .mountPath)) -}}
    {{- fail (printf "extraVolumeMounts cannot use %s: it would hide the data" .mountPath) -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* Refuses values that would leave data behind. It reads only objects that survive `helm uninstall`; `helm template` finds none. */}}
{{- define "klamm.checkExistingCluster" -}}
{{- $name := include "klamm.name" . -}}
{{- range $id := untilStep (int .Values.replicas) 5 1 -}}
  {{- $claim := printf "data-%s-%d" $name $id -}}
  {{- if and (lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $claim) (not (has (toString $id) (toStrings $.Values.removedNodes))) -}}
    {{- fail (printf "replicas=%v leaves out node %d, which has the volume claim %s. Raise replicas, or remove the node from the cluster and list it in removedNodes" $.Values.replicas $id $claim) -}}
  {{- end -}}
{{- end -}}
{{- range (lookup "v1" "ConfigMap" .Release.Namespace "").items -}}
  {{- $isOfRelease := eq (dig "data" "founded" "" .) (include "klamm.founder" $) -}}
  {{- if and $isOfRelease (ne .metadata.name (printf "%s-founded" $name)) -}}
    {{- fail (printf "the name %s would found a second cluster on new volumes. Set fullnameOverride=%s, or delete the ConfigMap %s" $name (trimSuffix "-founded" .metadata.name) .metadata.name) -}}
  {{- end -}}
{{- end -}}
{{- end -}}

{{/* The content of the ConfigMap NAME-founded. A parent chart can have several clusters under different aliases. */}}
{{- define "klamm.founder" -}}
{{ .Release.Name }}/{{ .Chart.Name }}
{{- end -}}
