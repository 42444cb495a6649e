{{/* What the chart provides where the values give nothing. `helm upgrade --reuse-values` from an older chart has no new values. */}}

{{- define "trawl.namespace" }}{{ .Values.namespace | default .Release.Namespace }}{{ end }}

{{- define "trawl.dataDirectory" }}
{{- $path := .Values.dataDirectory | default "/var/lib/trawl" | toString | trimSuffix "/" }}
{{- if not (regexMatch "^/var/(lib|mnt)/trawl([-/][-a-z0-9/]*)?$" $path) }}
  {{- fail "dataDirectory must begin with /var/lib/trawl or /var/mnt/trawl, and consist of a-z, 0-9, '-' and '/'" }}
{{- end }}
{{- $path }}
{{- end }}

{{/* Not empty when the operator generates the signing key. */}}
{{- define "trawl.generatesKey" }}
{{- $signing := .Values.signing }}
{{- if and $signing.privateKey (or $signing.generate (not $signing.publicKeys)) }}
  {{- fail "signing.privateKey needs its public key in signing.publicKeys, and no signing.generate" }}
{{- end }}
{{- if or $signing.generate (not $signing.publicKeys) }}true{{ end }}
{{- end }}

{{/* Not empty when the operator issues the gateway's certificate. It goes on when a URL is added, until there is another certificate. */}}
{{- define "trawl.issuesCertificate" }}
{{- $gateway := .Values.gateway }}
{{- $namespace := include "trawl.namespace" . }}
{{- if $gateway.certificate }}
  {{- if $gateway.issueCertificate }}{{ fail "set either gateway.certificate or gateway.issueCertificate" }}{{ end }}
{{- else if or $gateway.issueCertificate (not $gateway.url) }}true
{{- else if and (lookup "v1" "Secret" $namespace "trawl-gateway-issued-tls") (not (lookup "v1" "Secret" $namespace "trawl-gateway-tls")) }}true
{{- end }}
{{- end }}

{{/* `analyzers` of trawl.yaml, for each analyzer that `config` gives no image. */}}
{{- define "trawl.analyzers" }}
{{- $analyzers := dict }}
{{- range $name, $default := .Values.analyzers | default dict }}
  {{- $own := dig "analyzers" $name dict $.Values.config }}
  {{- if and $default.image (not $own.image) }}
    {{- $settings := dict "image" $default.image }}
    {{- if and (eq $name "suricata") (not $own.upstream) }}{{ $_ := set $settings "upstream" (dict "suricataUpdate" dict) }}{{ end }}
    {{- $_ := set $analyzers $name $settings }}
    {{- if not (contains "@" $default.image) }}{{ $_ := set $analyzers "allowTags" true }}{{ end }}
  {{- end }}
{{- end }}
{{- toYaml $analyzers }}
{{- end }}

{{/* Refuses an upgrade that would silently lose stored captures or the key that signed them. */}}
{{- define "trawl.checkUpgrade" }}
{{- $live := (lookup "v1" "ConfigMap" (include "trawl.namespace" .) "trawl-config").data | default dict }}
{{- with get $live "trawl.yaml" | fromYaml }}
  {{- $new := include "trawl.config" $ | fromYaml }}
  {{- $advice := "If you did not mean to change it, give your values again with -f or --reset-then-reuse-values" }}
  {{- if and $new.signing.generate (not .signing.generate) (not $new.signing.publicKeys) }}
    {{- fail (printf "signing.publicKeys is empty, so the captures of this installation could no longer be verified. %s" $advice) }}
  {{- end }}
  {{- $generated := get $live "public-keys" | splitList "\n" | first }}
  {{- if and .signing.generate $generated (not $new.signing.generate) (not (has $generated $new.signing.publicKeys)) }}
    {{- fail (printf "add the generated key %s to signing.publicKeys, or its captures can no longer be verified" $generated) }}
  {{- end }}
  {{- if and $new.signing.generate $new.store.backend.directory (not (deepEqual .store.backend $new.store.backend)) }}
    {{- fail (printf "store.s3 or dataDirectory has changed, and the captures of this installation would be left behind. %s; otherwise uninstall the release first" $advice) }}
  {{- end }}
{{- end }}
{{- end }}
