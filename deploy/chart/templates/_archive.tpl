{{/* The directory of the node that has the archive of alert flows. */}}
{{- define "trawl.archive.directory" }}
{{- $data := include "trawl.mayLackDataVolume" . | empty | ternary (include "trawl.dataDirectory" .) "/var/lib/trawl" }}
{{- include "trawl.hostPath" (list "archive.directory" (.Values.archive.directory | default (print $data "/archive"))) }}
{{- end }}

{{/* The Secret with the key of the archive and the histories on disk. */}}
{{- define "trawl.archive.keySecret" }}{{ .Values.archive.keySecret | default "trawl-archive-key" }}{{ end }}

{{/* Makes the objects name that Secret, before the patches. Takes the root context and an object. */}}
{{- define "trawl.archive.nameKey" }}
{{- $name := include "trawl.archive.keySecret" (first .) }}{{ $object := last . }}
{{- range dig "spec" "template" "spec" "volumes" list $object }}
  {{- if eq .name "archive-key" }}{{ $_ := set .secret "secretName" $name }}{{ end }}
{{- end }}
{{- range dig "spec" "variables" list $object }}
  {{- if eq .name "archiveKeys" }}{{ $_ := set . "expression" (append (fromJsonArray .expression) $name | uniq | toJson) }}{{ end }}
{{- end }}
{{- end }}

{{/* Refuses values with which the capture daemon would not start, or that would be ignored. Takes `archive`. */}}
{{- define "trawl.archive.check" }}
{{- range keys (omit . "size" "keepFree" "flowHistoryDailyWrites" "keySecret" "directory") }}{{ fail (printf "archive.%s is no value of this chart" .) }}{{ end }}
{{- $factors := dict "" 1 "M" 1000000 "G" 1000000000 "T" 1000000000000 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- range $name, $value := pick . "size" "keepFree" "flowHistoryDailyWrites" }}
  {{- $text := include "trawl.text" $value }}
  {{- $bytes := mul (regexFind "^[0-9]+" $text | atoi) (get $factors (regexReplaceAll "^[0-9]+" $text "") | default 0) }}
  {{- if eq $name "flowHistoryDailyWrites" }}
    {{- if not (or (regexMatch "^(|[1-9][0-9]?%|100%)$" $text) (ge $bytes 67108864)) }}
      {{- fail (printf "archive.%s: %q must be a share from 1%% to 100%%, or 64Mi or more, such as 2T" $name $text) }}
    {{- end }}
  {{- else if not (or (regexMatch "^(|0|[1-9][0-9]?%)$" $text) (ge $bytes 16777216)) }}
    {{- fail (printf "archive.%s: %q must be 0, a share from 1%% to 99%%, or 16Mi or more, such as 50Gi" $name $text) }}
  {{- end }}
{{- end }}
{{- end }}

{{/* Appends an entry to a list of an object, unless another entry has the same key. Takes object, name of the list, key and entry. */}}
{{- define "trawl.archive.add" }}
{{- $object := index . 0 }}{{ $name := index . 1 }}{{ $key := index . 2 }}{{ $entry := index . 3 }}
{{- $entries := get $object $name | default list }}
{{- $isNew := true }}
{{- range $entries }}{{ if eq (get . $key) (get $entry $key) }}{{ $isNew = false }}{{ end }}{{ end }}
{{- if $isNew }}{{ $_ := set $object $name (append $entries $entry) }}{{ end }}
{{- end }}

{{/*
Gives captured its archive. It runs after the patches, which replace whole lists. What a patch sets itself stays.
Takes the root context and the pod's spec.
*/}}
{{- define "trawl.archive.connect" }}
{{- $root := first . }}{{ $pod := last . }}
{{- $archive := $root.Values.archive }}
{{- include "trawl.archive.check" $archive }}
{{- $captured := first $pod.containers }}
{{- range $pod.containers }}{{ if eq .name "captured" }}{{ $captured = . }}{{ end }}{{ end }}
{{- $hostPath := dict "path" (include "trawl.archive.directory" $root) "type" "DirectoryOrCreate" }}
{{- include "trawl.archive.add" (list $pod "volumes" "name" (dict "name" "archive" "hostPath" $hostPath)) }}
{{- include "trawl.archive.add" (list $captured "volumeMounts" "mountPath" (dict "name" "archive" "mountPath" "/var/lib/trawl/archive")) }}
{{- $variables := dict "ARCHIVE_KEY" "/etc/trawl/archive/key" "ARCHIVE_SIZE" (include "trawl.text" (get $archive "size"))
      "ARCHIVE_KEEP_FREE" (include "trawl.text" (get $archive "keepFree") | default "17%")
      "FLOW_HISTORY_DAILY_WRITES" (include "trawl.text" (get $archive "flowHistoryDailyWrites")) }}
{{- $secret := dict "secretName" (include "trawl.archive.keySecret" $root) "defaultMode" 0400 "optional" true }}
{{- include "trawl.archive.add" (list $pod "volumes" "name" (dict "name" "archive-key" "secret" $secret)) }}
{{- include "trawl.archive.add" (list $captured "volumeMounts" "mountPath" (dict "name" "archive-key" "mountPath" "/etc/trawl/archive" "readOnly" true)) }}
{{- range $name, $value := $variables }}
  {{- if $value }}{{ include "trawl.archive.add" (list $captured "env" "name" (dict "name" (print "TRAWL_" $name) "value" $value)) }}{{ end }}
{{- end }}
{{- end }}
