{{/* What the chart provides where the values give nothing. */}}

{{/* Helm deletes a section whose keys are all commented out. Each template begins with this, so that such a section counts as empty. */}}
{{- define "trawl.restoreEmptySections" }}
{{- range list "analyzers" "archive" "captured" "history" "network" "notifications" "openshift" "podNames" "search" "seLinux" }}
  {{- if kindIs "invalid" (index $.Values .) }}{{ $_ := set $.Values . dict }}{{ end }}
{{- end }}
{{- end }}

{{- define "trawl.namespace" }}{{ .Values.namespace | default .Release.Namespace }}{{ end }}

{{/* A path that the policy trawl-pods admits. Takes the name of a value, and the value. */}}
{{- define "trawl.hostPath" }}
{{- $path := last . | toString | trimSuffix "/" }}
{{- if not (regexMatch "^/var/(lib|mnt)/trawl([-/][-a-z0-9/]*)?$" $path) }}
  {{- fail (printf "%s must begin with /var/lib/trawl or /var/mnt/trawl, and consist of a-z, 0-9, '-' and '/'" (first .)) }}
{{- end }}
{{- $path }}
{{- end }}

{{- define "trawl.dataDirectory" }}{{ include "trawl.hostPath" (list "dataDirectory" (.Values.dataDirectory | default "/var/lib/trawl")) }}{{ end }}

{{/* Not empty with S3 on Talos. A node then need not have the volume of dataDirectory, and no pod that mounts it would start. */}}
{{- define "trawl.mayLackDataVolume" }}{{ if and .Values.store.s3 (hasPrefix "/var/mnt/" (include "trawl.dataDirectory" .)) }}true{{ end }}{{ end }}

{{/* Not empty when the operator generates the signing key. */}}
{{- define "trawl.generatesKey" }}
{{- $signing := .Values.signing }}
{{- if and $signing.privateKey (or $signing.generate (not $signing.publicKeys)) }}
  {{- fail "signing.privateKey needs its public key in signing.publicKeys, and no signing.generate" }}
{{- end }}
{{- if or $signing.generate (not $signing.publicKeys) }}true{{ end }}
{{- end }}

{{/*
The generated public keys, until the operator has copied them to the key's Secret. Until then they are only in
trawl-config, which a forced upgrade replaces.
*/}}
{{- define "trawl.uncopiedPublicKeys" }}
{{- if not (include "trawl.liveAnnotation" (list . "Secret" "trawl-generated-key" "public-keys")) }}{{ include "trawl.generatedPublicKeys" . }}{{ end }}
{{- end }}

{{/* The generated public keys, from the same places as the operator takes them. */}}
{{- define "trawl.generatedPublicKeys" }}
{{- or (lookup "v1" "ConfigMap" (include "trawl.namespace" .) "trawl-config" | dig "data" "public-keys" "")
      (include "trawl.liveAnnotation" (list . "Secret" "trawl-generated-key" "public-keys"))
      (include "trawl.liveAnnotation" (list . "ConfigMap" "trawl-config" "public-keys")) }}
{{- end }}

{{/* An annotation in the cluster. Takes the root context, the object's kind and name, and the part after trawl.cloud/. */}}
{{- define "trawl.liveAnnotation" }}
{{- lookup "v1" (index . 1) (include "trawl.namespace" (first .)) (index . 2) | dig "metadata" "annotations" (print "trawl.cloud/" (last .)) "" }}
{{- end }}

{{/* Not empty when the operator issues the gateway's certificate. It goes on when a URL is added, until there is another certificate. */}}
{{- define "trawl.issuesCertificate" }}
{{- $gateway := .Values.gateway }}
{{- $namespace := include "trawl.namespace" . }}
{{- if $gateway.certificate }}
  {{- $_ := required "gateway.certificate needs gateway.privateKey" $gateway.privateKey }}
  {{- if $gateway.issueCertificate }}{{ fail "set either gateway.certificate or gateway.issueCertificate" }}{{ end }}
{{- else if or $gateway.issueCertificate (not $gateway.url) }}true
{{- else if and (lookup "v1" "Secret" $namespace "trawl-gateway-issued-tls") (not (lookup "v1" "Secret" $namespace "trawl-gateway-tls")) }}true
{{- end }}
{{- end }}

{{/* `analyzers` of trawl.yaml, unless `config` names an image of its own. */}}
{{- define "trawl.analyzers" }}
{{- $analyzers := dict }}
{{- $own := .Values.config.analyzers | default dict }}
{{- $hasOwnImage := or ($own.suricata).image ($own.zeek).image }}
{{- range $name, $default := .Values.analyzers }}
  {{- if or (not (has $name (list "suricata" "zeek"))) (not (kindIs "map" $default)) (omit $default "image") }}
    {{- fail (printf "analyzers.%s: only suricata.image and zeek.image are values; put other settings below config.analyzers" $name) }}
  {{- end }}
  {{- if and $default.image (not $hasOwnImage) }}
    {{- $settings := dict "image" $default.image }}
    {{- if and (eq $name "suricata") (not ($own.suricata).upstream) }}{{ $_ := set $settings "upstream" (dict "suricataUpdate" dict) }}{{ end }}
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
  {{- if and .signing.generate (not $new.signing.generate) }}
    {{- range include "trawl.generatedPublicKeys" $ | splitList "\n" | compact }}
      {{- if not (has . $new.signing.publicKeys) }}
        {{- fail (printf "add the generated key %s to signing.publicKeys, or its captures can no longer be verified. If it has none, delete it from public-keys in the ConfigMap trawl-config" .) }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- /* Values with a key of their own were not forgotten, so their change from S3 to a directory is meant. */}}
  {{- if and (or $new.signing.generate .store.backend.directory) $new.store.backend.directory (not (deepEqual .store.backend $new.store.backend)) }}
    {{- fail (printf "store.s3 or dataDirectory has changed, and the captures of this installation would be left behind. %s; otherwise uninstall the release first" $advice) }}
  {{- end }}
{{- end }}
{{- end }}
