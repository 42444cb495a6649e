{{/* Reads manifests/, which dev/lib/chart.sh renders with kustomize. */}}

{{/* The text of a file, with this release's namespace and registry. Takes the root context and the file's name. */}}
{{- define "trawl.manifest" }}
{{- $root := first . }}
{{- $text := print "manifests/" (last .) | $root.Files.Get | required "this chart is incomplete: dev/release makes the whole one" }}
{{- $text | replace "trawl-system" (include "trawl.namespace" $root) | replace "localhost/trawl" (trimSuffix "/" $root.Values.images.registry) }}
{{- end }}

{{/* Changes objects in place. Takes the objects by Kind/name, and a list of {path, value}. */}}
{{- define "trawl.applyChanges" }}
{{- range last . }}
  {{- $parent := first $ }}
  {{- range initial .path }}{{ $parent = index $parent (kindIs "string" . | ternary . (int .)) }}{{ end }}
  {{- if kindIs "invalid" .value }}{{ $_ := unset $parent (last .path) }}{{ else }}{{ $_ := set $parent (last .path) .value }}{{ end }}
{{- end }}
{{- end }}

{{/* Reads objects by Kind/name. An overlay gets the components that the values choose. Takes the root context, a name and an empty dict. */}}
{{- define "trawl.readObjects" }}
{{- $root := index . 0 }}{{ $file := index . 1 }}{{ $objects := index . 2 }}
{{- $v := $root.Values }}
{{- range include "trawl.manifest" (list $root (print $file ".yaml")) | splitList "\n---\n" }}
  {{- $object := fromYaml . }}
  {{- $_ := set $objects (printf "%s/%s" $object.kind $object.metadata.name) $object }}
{{- end }}
{{- with get (dict "s3" (dict "web-identity" $v.store.webIdentity) "directory" (dict "audit-volume" $v.audit.volume)) $file }}
  {{- range $component, $isChosen := merge . (dict "disk-history" $v.diskHistory.size "hubble" $v.hubble.enabled "port-mirror" $v.portMirror.secrets) }}
    {{- if $isChosen }}
      {{- include "trawl.applyChanges" (list $objects (include "trawl.manifest" (list $root (printf "%s+%s.json" $file $component)) | mustFromJson)) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
