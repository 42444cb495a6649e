{{- /* Writes the values into the objects of manifests/. Definitions, signing key, ledger and observations are kept when the release is removed. */}}
{{- include "trawl.restoreEmptySections" . }}
{{- $v := .Values }}
{{- include "trawl.checkUpgrade" . }}
{{- include "trawl.search.check" . }}
{{- $searchPlace := include "trawl.search.place" . }}
{{- $patches := dict }}
{{- range list "trawl.patches" "trawl.network" "trawl.platform" }}{{ $patches = include . $ | fromYaml | mergeOverwrite $patches }}{{ end }}
{{- $secrets := print (include "trawl.secrets" $v) (include "trawl.search.secret" .) | fromYaml }}
{{- with or $patches.Error $secrets.Error }}{{ fail . }}{{ end }}
{{- $files := list "crds" (empty $v.store.s3 | ternary "directory" "s3") }}
{{- if $v.monitoring.enabled }}{{ $files = append $files "monitoring" }}{{ end }}
{{- if $v.openshift.enabled }}{{ $files = append $files "openshift" }}{{ end }}
{{- if $searchPlace }}{{ $files = append $files "search" }}{{ end }}
{{- $namesPods := $v.podNames.enabled }}
{{- if $namesPods }}{{ $files = append $files "pod-names" }}{{ end }}
{{- range $file := $files }}
  {{- $objects := dict }}
  {{- include "trawl.readObjects" (list $ $file $objects) }}
  {{- range $name, $object := $objects }}
    {{- $isWanted := or (ne $file "search") (not (include "trawl.search.change" (list $ $object))) }}
    {{- if and (eq $object.kind "Secret") (hasKey $secrets $object.metadata.name) }}
      {{- $data := dict }}
      {{- range $key, $value := get $secrets $object.metadata.name }}{{ $_ := set $data $key (include "trawl.text" $value | b64enc) }}{{ end }}
      {{- $_ := set $object "data" $data }}
      {{- $isWanted = not (empty $data) }}
    {{- end }}
    {{- if has $name (list "Secret/trawl-manifest-key" "PersistentVolumeClaim/trawl-audit" "PersistentVolumeClaim/trawl-search") }}
      {{- $_ := set $object.metadata "annotations" (dict "helm.sh/resource-policy" "keep") }}
    {{- end }}
    {{- if has $name (list "DaemonSet/trawl-captured" "ValidatingAdmissionPolicy/trawl-pods") }}{{ include "trawl.archive.nameKey" (list $ $object) }}{{ end }}
    {{- if has $object.kind (list "Deployment" "DaemonSet") }}
      {{- $pullSecrets := list }}
      {{- range $v.images.pullSecrets }}{{ $pullSecrets = append $pullSecrets (dict "name" .) }}{{ end }}
      {{- if $pullSecrets }}{{ $_ := set $object.spec.template.spec "imagePullSecrets" $pullSecrets }}{{ end }}
      {{- include "trawl.volumes" (list $ $name $object.spec.template.spec) }}
    {{- end }}
    {{- if eq $name "DaemonSet/trawl-captured" }}
      {{- $history := $v.history }}
      {{- $captured := first $object.spec.template.spec.containers }}
      {{- $_ := unset $captured "env" }}
      {{- if $v.diskHistory.size }}{{ $_ := set $captured "env" (include "trawl.diskHistory" $v.diskHistory | fromYamlArray) }}{{ end }}
      {{- if or $history.size $history.time $history.memoryLimit }}
        {{- $args := append (without $captured.args "--history=64Mi") (printf "--history=%v" ($history.size | default "auto")) }}
        {{- with $history.time }}{{ $args = append $args (printf "--history-time=%v" .) }}{{ end }}
        {{- $_ := set $captured "args" $args }}
      {{- end }}
      {{- $flowsSize := dig "flowsSize" "" $history | toString }}
      {{- if $flowsSize }}{{ $_ := set $captured "args" (append $captured.args (printf "--flow-history=%s" $flowsSize)) }}{{ end }}
      {{- $daemon := $v.captured }}
      {{- with $daemon.busyPollMicroseconds }}{{ $_ := set $captured "args" (append $captured.args (printf "--busy-poll=%v" .)) }}{{ end }}
      {{- with $daemon.cpuRequest }}{{ $_ := set $captured.resources.requests "cpu" (toString .) }}{{ end }}
      {{- range $v.tunnelPorts }}{{ $_ := set $captured "args" (append $captured.args (printf "--tunnel-port=%v" .)) }}{{ end }}
      {{- with $history.memoryLimit }}{{ $_ := set $captured.resources.limits "memory" . }}{{ end }}
      {{- /* A patch that has the containers replaces all of this. */}}
      {{- if and (or $history.size $history.time $history.memoryLimit) (not (dig $name "spec" "template" "spec" "containers" "" $v.patches)) }}
        {{- $limit := include "trawl.mebibytes" $captured.resources.limits.memory | int }}
        {{- $size := $history.size | default "auto" | toString }}
        {{- $tap := eq $size "auto" | ternary (printf "%dMi" (min 4096 (div $limit 4))) $size | include "trawl.mebibytes" | int }}
        {{- if lt $limit (add $tap 128) }}
          {{- fail (printf "history.size does not fit into the memory limit of trawl-captured, %dMi; set history.memoryLimit to %dMi or more for one tap" $limit (add $tap $tap 128)) }}
        {{- end }}
        {{- $_ := set $captured.resources.requests "memory" (printf "%dMi" (max 128 (add $tap 64))) }}
      {{- end }}
    {{- end }}
    {{- if and (eq $name "Deployment/trawl-worker") $v.hubble.enabled }}
      {{- include "trawl.setHubbleEnvironment" (list $v.hubble (first $object.spec.template.spec.containers)) }}
    {{- end }}
    {{- /* They read their configuration when they start. */}}
    {{- if has $name (list "Deployment/trawl-operator" "Deployment/trawl-gateway") }}
      {{- $_ := merge $object.spec.template.metadata (dict "annotations" (dict "trawl.cloud/configuration" (include "trawl.config" $ | sha256sum))) }}
    {{- end }}
    {{- $containers := dig "spec" "template" "spec" "containers" list $object }}
    {{- $object = mergeOverwrite $object (get $patches $name | default dict) (get $v.patches $name | default dict) }}
    {{- if eq $name "DaemonSet/trawl-captured" }}
      {{- include "trawl.archive.connect" (list $ $object.spec.template.spec) }}
      {{- include "trawl.createDirectories" (list $ $object.spec.template.spec (first $containers)) }}
    {{- end }}
    {{- if and $searchPlace (has $name (list "Deployment/trawl-worker" "Deployment/trawl-gateway")) }}{{ include "trawl.search.connect" (list $ $object) }}{{ end }}
    {{- if $namesPods }}{{ include "trawl.podNames" (list $ $object) }}{{ end }}
    {{- if $isWanted }}
---
{{ toYaml $object }}
    {{- end }}
  {{- end }}
{{- end }}
