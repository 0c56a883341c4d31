{{/* Kubernetes appends 11 characters to a StatefulSet's name, in a label of at most 63. */}}
{{- define "meshnode.name" -}}
{{- $name := contains .Chart.Name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name .Chart.Name) -}}
{{- $name | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{- define "meshnode.selector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "meshnode.metadata" -}}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "meshnode.selector" . | nindent 2 }}
  app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
  app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{/* A map as JSON with string values, which Kubernetes requires of labels and annotations. */}}
{{- define "meshnode.strings" -}}
{{- $all := dict -}}
{{- range $key, $value := . -}}
{{- if not (kindIs "invalid" $value) -}}
{{- $_ := set $all $key (kindIs "string" $value | ternary $value (toJson $value)) -}}
{{- end -}}
{{- end -}}
{{- toJson $all -}}
{{- end -}}

{{/* The defaults are here, because 'helm upgrade --reuse-values' ignores a newer values.yaml.
Another fsGroupChangePolicy opens the device key to the group at each mount, until the node starts. */}}
{{- define "meshnode.security.pod" -}}
runAsNonRoot: true
runAsUser: 65532
runAsGroup: 65532
fsGroup: 65532
fsGroupChangePolicy: OnRootMismatch
seccompProfile: {type: RuntimeDefault}
{{- end -}}

{{- define "meshnode.security.container" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
{{- end -}}

{{/* Takes "pod" or "container", and the fields to replace. "auto" or null removes a field. */}}
{{- define "meshnode.security" -}}
{{- $all := include (printf "meshnode.security.%s" (first .)) . | fromYaml -}}
{{- range $key, $value := last . -}}
{{- $_ := set $all $key $value -}}
{{- if or (kindIs "invalid" $value) (eq (toString $value) "auto") -}}
{{- $_ := unset $all $key -}}
{{- end -}}
{{- end -}}
{{- toJson $all -}}
{{- end -}}

{{/* Takes a key and a value, and quotes the value if the file's syntax would cut it short. A value
or a list that has its own quotes stays as it is. */}}
{{- define "meshnode.setting" -}}
{{- $value := last . | toString -}}
{{- $list := has (first .) (list "collections" "tags" "nodes" "brokers" "events" "owns" "peer" "advertise") -}}
{{- $quoted := regexMatch (ternary `(^|[ ,])["']` `^("[^"]*"|'[^']*')$` $list) $value -}}
{{- if and (not $quoted) (regexMatch `^[#;"'\s\x{2018}-\x{201f}]|\s([#;]|$)` $value) -}}
{{- $mark := contains `"` $value | ternary `'` `"` -}}
{{- if contains $mark $value -}}
{{- fail (printf "the value of %s needs quotes, but contains both kinds; use only one kind" (first .)) -}}
{{- end -}}
{{- $value = print $mark $value $mark -}}
{{- end -}}
{{ first . }} = {{ $value }}
{{- end -}}

{{/* The text of meshnode.conf. */}}
{{- define "meshnode.conf" -}}
{{- $name := include "meshnode.name" . -}}
{{- $domain := printf "%s.svc.%s" .Release.Namespace .Values.clusterDomain -}}
[node]
listen = {{ .Values.listenAddress }}:7001
metrics = {{ .Values.listenAddress }}:9701
{{- if .Values.spaces }}
peer = {{ $name }}-peers.{{ $domain }}:7001
{{- end }}
{{- range .Values.peers }}
peer = {{ . }}
{{- end }}
{{- with .Values.encryption }}
{{- if .existingSecret }}
encrypt = yes
secret_file = /run/meshnode/secret
cost = {{ .cost | default "low" }}
{{- if .convert }}
convert = yes
{{- end }}
{{- if .previousSecret }}
old_secret_file = /run/meshnode/previous-secret
{{- end }}
{{- else if or .convert .previousSecret }}
{{- fail "set encryption.existingSecret to the Secret that the nodes should use" }}
{{- end }}
{{- end }}
{{- with (.Values.coldTier | default dict).url }}
{{ include "meshnode.setting" (list "cold_tier" .) }}
{{- end }}
{{- range $key, $value := .Values.node }}
{{- if has $key (list "dir" "listen" "metrics" "http") }}
{{- fail (printf "the chart sets node.%s itself; remove it from your values" $key) }}
{{- else if has $key (list "encrypt" "convert" "cost" "secret_file" "secret_command" "old_secret_file") }}
{{- fail (printf "use the values under encryption instead of node.%s" $key) }}
{{- else if kindIs "bool" $value }}
{{ $key }} = {{ ternary "yes" "no" $value }}
{{- else if kindIs "string" $value }}
{{ include "meshnode.setting" (list $key $value) }}
{{- else }}
{{ $key }} = {{ int64 $value }}
{{- end }}
{{- end }}
{{- range .Values.spaces }}

[space {{ .name }}]
ticket_file = /run/meshnode/{{ .name }}.ticket
{{- with .requireLabel }}
require_label = {{ . }}
{{- end }}
{{- if .relayTicketSecret }}
relay_ticket_file = /run/meshnode/{{ .name }}.mailbox
{{- end }}
{{- with .relayLabel }}
relay_label = {{ . }}
{{- end }}
{{- end }}
{{- if not (or .Values.spaces .Values.mailboxes) }}
{{- fail "pods only join spaces or host mailboxes: set spaces[0].name and spaces[0].ticketSecret, or mailboxes" }}
{{- end }}
{{- range $mailbox, $keys := .Values.mailboxes }}
{{- if gt (int $.Values.replicas) 1 }}
{{- fail "a mailbox is on one pod, whose key its devices pin: set replicas to 1" }}
{{- end }}

[mailbox {{ $mailbox }}]
quota = {{ $keys.quota }}
{{- end }}
{{- range $role, $connectors := dict "source" .Values.sources "sink" .Values.sinks }}
{{- range $connector, $keys := $connectors }}
{{- if and (gt (int $.Values.replicas) 1) (not $keys.nodes) }}
{{- fail (printf "every pod would run this connector: set %ss.%s.nodes to the output of 'meshnode id' in each pod, or use one replica" $role $connector) }}
{{- end }}

[{{ $role }} {{ $connector }}]
{{- range $key, $value := $keys }}
{{ include "meshnode.setting" (list $key (kindIs "float64" $value | ternary (int64 $value) $value)) }}
{{- end }}
{{- end }}
{{- end }}
{{- with .Values.http }}
{{- if .enabled }}
{{- if eq (empty .tlsSecret) (not .plaintext) }}
{{- fail "set either http.tlsSecret, or http.plaintext if a proxy provides TLS" }}
{{- end }}

[http]
listen = {{ $.Values.listenAddress }}:8701
token_file = /run/meshnode/token
token_role = {{ .tokenRole }}
audit_reads = {{ ternary "yes" "no" .auditReads }}
{{- if .plaintext }}
plaintext = yes
{{- else }}
cert_file = /run/meshnode/tls.crt
key_file = /run/meshnode/tls.key
{{- end }}
hosts = {{ $name }}
hosts = {{ $name }}.{{ $.Release.Namespace }}
hosts = {{ $name }}.{{ $.Release.Namespace }}.svc
hosts = {{ $name }}.{{ $domain }}
{{- range .hosts }}
hosts = {{ . }}
{{- end }}
{{- range .origins }}
origins = {{ . }}
{{- end }}
{{- end }}
{{- end }}
{{- end -}}
