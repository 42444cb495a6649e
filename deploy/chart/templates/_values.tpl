{{/* trawl.yaml */}}
{{- define "trawl.config" }}
{{- $v := .Values }}
{{- $images := .Files.Get "manifests/images.yaml" | replace "localhost/trawl" (trimSuffix "/" $v.images.registry) | fromYaml }}
{{- $config := dict "apiVersion" "config.trawl.cloud/v1" "retention" $v.retention
      "images" (set $images "pullSecrets" $v.images.pullSecrets)
      "secrets" (dict "runner" "trawl-store-runner")
      "signing" (dict "publicKeys" $v.signing.publicKeys) }}
{{- if include "trawl.generatesKey" . }}{{ $_ := merge $config.signing (dict "generate" true "secret" "trawl-generated-key") }}{{ end }}
{{- if include "trawl.issuesCertificate" . }}{{ $_ := set $config "gateway" (dict "issueCertificate" true) }}{{ end }}
{{- with include "trawl.analyzers" . | fromYaml }}{{ $_ := set $config "analyzers" . }}{{ end }}
{{- with include "trawl.seLinuxType" . }}{{ $_ := set $config "pods" (dict "seLinuxType" .) }}{{ end }}
{{- $notifications := omit $v.notifications "secrets" }}
{{- if not $notifications.installation }}{{ $_ := unset $notifications "installation" }}{{ end }}
{{- /* A misspelt key is passed on, and refused. */}}
{{- if or $notifications.receivers (omit $notifications "receivers" "blindSeconds") }}{{ $_ := set $config "notifications" $notifications }}{{ end }}
{{- $backend := dict "directory" (dict "path" (print (include "trawl.dataDirectory" .) "/captures")) }}
{{- if $v.store.s3 }}
  {{- $backend = dict "s3" $v.store.s3 }}
  {{- $_ := required "audit.s3 is required with store.s3: two operators share the ledger" $v.audit.s3.bucket }}
  {{- $_ := set $config "audit" (dict "s3" $v.audit.s3 "lockDays" $v.audit.lockDays) }}
{{- else if $v.audit.s3 }}
  {{- fail "audit.s3 needs store.s3. Set both, or remove audit.s3 to keep the ledger in a local file, which is not locked" }}
{{- end }}
{{- if $v.store.webIdentity }}{{ $_ := set $config.secrets "webIdentityAudience" "sts.amazonaws.com" }}{{ end }}
{{- $_ := set $config "store" (dict "profile" $v.store.profile "backend" $backend) }}
{{- $config = mergeOverwrite (deepCopy $config) (deepCopy $v.config) }}
{{- $sensor := $config.sensor | default dict }}
{{- if not (or (hasKey $sensor "stateDirectory") (include "trawl.mayLackDataVolume" .)) }}
  {{- $_ := set $sensor "stateDirectory" (print (include "trawl.dataDirectory" .) "/sensor") }}
{{- else if not $sensor.stateDirectory }}
  {{- $_ := unset $sensor "stateDirectory" }}
{{- end }}
{{- set $config "sensor" $sensor | toYaml }}
{{- end }}

{{/* The environment of captured. */}}
{{- define "trawl.diskHistory" }}
{{- $key := .encrypted | ternary "/run/trawl/history.key" "" }}
{{- range $name, $value := dict "" .size "_KEEP_FREE" .keepFree "_AGE" .maxAge "_RATE" .maxRate "_CPU" .maxCpuPercent "_CUT_OFF" .cutOff "_CUT_ENCRYPTED" .cutEncrypted "_KEY" $key }}
{{- if $value }}
- {name: TRAWL_DISK_HISTORY{{ $name }}, value: {{ include "trawl.text" $value | toJson }}}
{{- end }}
{{- end }}
{{- end }}

{{/* A value as text. Helm reads unquoted numbers as floats, and would print large ones with an exponent. */}}
{{- define "trawl.text" }}{{ if and (kindIs "float64" .) (eq (floor .) .) }}{{ int64 . }}{{ else }}{{ . }}{{ end }}{{ end }}

{{/* A size in whole MiB. */}}
{{- define "trawl.mebibytes" }}
{{- $text := toString . }}
{{- $factor := get (dict "M" 1000000 "G" 1000000000 "Mi" 1048576 "Gi" 1073741824) (regexReplaceAll "^[0-9]+" $text "") }}
{{- if not $factor }}{{ fail (printf "history: %s must be a whole number with Mi, Gi, M or G" $text) }}{{ end }}
{{- div (mul (regexFind "^[0-9]+" $text) $factor) 1048576 }}
{{- end }}

{{/* What the values change in objects, by kind and name. */}}
{{- define "trawl.patches" }}
{{- $v := .Values }}
ConfigMap/trawl-config:
  {{- with include "trawl.uncopiedPublicKeys" . }}
  metadata: {annotations: {trawl.cloud/public-keys: {{ toJson . }}}}
  {{- end }}
  data: {trawl.yaml: {{ include "trawl.config" . | toJson }}}
ConfigMap/trawl-gateway:
  data: {url: {{ toJson $v.gateway.url }}, ca.crt: {{ toJson $v.gateway.caPem }}}
Role/trawl-mirror-devices:
  rules: [{apiGroups: [""], resources: [secrets], resourceNames: {{ toJson $v.portMirror.secrets }}, verbs: [get, list, watch]}]
{{- end }}

{{/* The files of each Secret that an overlay generates. */}}
{{- define "trawl.secrets" }}
trawl-store-runner: {{ toJson .store.credentials.runner }}
trawl-store-operator: {{ toJson .store.credentials.operator }}
trawl-store-gateway: {{ toJson .store.credentials.gateway }}
trawl-ledger-operator: {{ toJson .store.credentials.ledger }}
trawl-manifest-key: {{ with .signing.privateKey }}{private-key.pem: {{ toJson . }}}{{ else }}{}{{ end }}
trawl-gateway-tls: {{ with .gateway.certificate }}{tls.crt: {{ toJson . }}, tls.key: {{ toJson $.gateway.privateKey }}}{{ else }}{}{{ end }}
{{- end }}
