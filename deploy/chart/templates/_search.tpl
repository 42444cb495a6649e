{{/* The search engine: docs/install/search-engine.md. */}}

{{/* Where observations are kept: `directory`, `volume`, `external`, or empty without search. */}}
{{- define "trawl.search.place" }}
{{- $search := .Values.search }}
{{- if not (kindIs "map" $search) }}{{ fail "search must have keys; to turn it on, set search.enabled=true" }}{{ end }}
{{- if not (kindIs "bool" ($search.enabled | default false)) }}{{ fail "search.enabled must be true or false" }}{{ end }}
{{- if not $search.enabled }}
{{- else if $search.url }}external
{{- else if or $search.volume $search.storageClass (and .Values.store.s3 (not $search.node)) }}volume
{{- else }}directory
{{- end }}
{{- end }}

{{/* Not empty when captured creates the engine's directory. Without S3 it always does, so that turning search on ends no capture. */}}
{{- define "trawl.search.directory" }}
{{- if or (not .Values.store.s3) (eq (include "trawl.search.place" .) "directory") }}{{ include "trawl.dataDirectory" . }}/search{{ end }}
{{- end }}

{{/* A size of the values in whole MiB. Takes a list of its name and its text. */}}
{{- define "trawl.search.mebibytes" }}
{{- $text := toString (last .) }}
{{- if not (regexMatch "^[1-9][0-9]{0,6}[MGT]i$" $text) }}
  {{- fail (printf "search.%s: %q must be a whole number with Mi, Gi or Ti, such as 10Gi" (first .) $text) }}
{{- end }}
{{- mul (regexFind "^[0-9]+" $text) (get (dict "Mi" 1 "Gi" 1024 "Ti" 1048576) (regexFind "..$" $text)) }}
{{- end }}

{{/* Refuses values that would be ignored, or that the programs would refuse when they start. */}}
{{- define "trawl.search.check" }}
{{- $place := include "trawl.search.place" . }}
{{- $search := .Values.search }}
{{- $ofBundled := list "image" "retention" "size" "keepFree" "volume" "volumeSize" "storageClass" "node" "resources" }}
{{- $ofExternal := list "insertUrl" "tenant" "credentials" "caPem" }}
{{- $known := concat (list "enabled" "url") $ofBundled $ofExternal }}
{{- range keys $search }}
  {{- if not (has . $known) }}{{ fail (printf "search.%s is no value; there are %s" . (join ", " $known)) }}{{ end }}
{{- end }}
{{- if eq $place "external" }}
  {{- range $name, $url := pick $search "url" "insertUrl" }}
    {{- if and $url (not (regexMatch "^https?://[][A-Za-z0-9._:-]+(/[A-Za-z0-9._~/%-]*)?$" (toString $url))) }}
      {{- fail (printf "search.%s must be http:// or https:// with a host, and no query; a password belongs into search.credentials" $name) }}
    {{- end }}
  {{- end }}
  {{- $tenant := $search.tenant | default "0:0" | toString }}
  {{- if or (not (regexMatch "^[0-9]{1,10}:[0-9]{1,10}$" $tenant)) (gt (max (splitList ":" $tenant | first | atoi) (splitList ":" $tenant | last | atoi)) 4294967295) }}
    {{- fail (printf "search.tenant: %q must be two numbers of 32 bits, such as \"12:0\"" $tenant) }}
  {{- end }}
  {{- $credentials := $search.credentials | default dict }}
  {{- if not (and (kindIs "map" $credentials) (has (keys $credentials | sortAlpha | join " ") (list "" "token" "password" "password username"))) }}
    {{- fail "search.credentials must be {token}, or {username, password}" }}
  {{- end }}
  {{- if and $search.caPem (not (contains "-----BEGIN CERTIFICATE-----" (toString $search.caPem))) }}
    {{- fail "search.caPem must be certificates in PEM; give a file with --set-file" }}
  {{- end }}
{{- else if $place }}
  {{- range $ofExternal }}
    {{- if get $search . }}{{ fail (printf "search.%s is for an engine of your own, and needs search.url" .) }}{{ end }}
  {{- end }}
  {{- if .Values.network.search }}{{ fail "network.search is for an engine of your own, and needs search.url" }}{{ end }}
  {{- if and $search.node (eq $place "volume") }}{{ fail "search.node names the node of a directory; leave out search.volume and search.storageClass" }}{{ end }}
  {{- /* The engine takes a number without a unit for months, and refuses more than 100 years. */}}
  {{- if not (regexMatch "^[1-9][0-9]{0,3}d$" (toString $search.retention)) }}
    {{- fail (printf "search.retention: %q must be whole days from 1d to 9999d" (toString $search.retention)) }}
  {{- end }}
{{- end }}
{{- end }}

{{/*
The free space in MiB below which the engine stops storing. It takes no share, so on the kubelet's disk this is a sixth of
the largest sensor node: the kubelet evicts pods below 15 %, and the disk history leaves 20 %.
*/}}
{{- define "trawl.search.keepFree" }}
{{- $search := .Values.search }}
{{- if $search.keepFree }}{{ include "trawl.search.mebibytes" (list "keepFree" $search.keepFree) }}
{{- else if eq (include "trawl.search.place" .) "volume" }}1024
{{- else }}
  {{- $bytes := 0 }}
  {{- if hasPrefix "/var/lib/" (include "trawl.dataDirectory" .) }}
    {{- range (lookup "v1" "Node" "" "").items }}
      {{- $labels := .metadata.labels | default dict }}
      {{- if and (eq (get $labels "trawl.cloud/sensor") "true") (has ($search.node | default "" | toString) (list "" (get $labels "kubernetes.io/hostname"))) }}
        {{- $capacity := dig "capacity" "ephemeral-storage" "0" .status | toString }}
        {{- $factor := get (dict "" 1 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776) (regexReplaceAll "^[0-9]+" $capacity "") }}
        {{- $bytes = max $bytes (mul (regexFind "^[0-9]+" $capacity) $factor) }}
      {{- end }}
    {{- end }}
  {{- end }}
  {{- div $bytes (mul 6 1048576) | default 20480 }}
{{- end }}
{{- end }}

{{/* The files of the Secret for an engine of the user's. */}}
{{- define "trawl.search.secret" }}
{{- if eq (include "trawl.search.place" .) "external" }}
{{- $files := .Values.search.credentials | default dict | deepCopy }}
{{- with .Values.search.caPem }}{{ $_ := set $files "ca.crt" . }}{{ end }}
trawl-search: {{ toJson $files }}
{{- end }}
{{- end }}

{{/* Changes an object of manifests/search.yaml in place, and prints `unwanted` for one that is left out. Takes the root context and the object. */}}
{{- define "trawl.search.change" }}
{{- $root := first . }}{{ $object := last . }}
{{- $search := $root.Values.search }}
{{- $place := include "trawl.search.place" $root }}
{{- $size := include "trawl.search.mebibytes" (list "size" $search.size) }}
{{- if eq $place "external" }}
  {{- if and (eq $object.kind "Secret") (eq $object.metadata.name "trawl-search") }}{{ $_ := unset $object.metadata.labels "trawl.cloud/generate-password" }}
  {{- else if ne $object.metadata.name "trawl-search-client" }}unwanted
  {{- end }}
{{- else if and (eq $object.kind "PersistentVolumeClaim") (eq $place "directory") }}unwanted
{{- else if eq $object.kind "PersistentVolumeClaim" }}
  {{- $requests := $object.spec.resources.requests }}
  {{- with $search.volumeSize }}{{ $_ := set $requests "storage" . }}{{ end }}
  {{- /* The engine would stop storing before it begins to delete. */}}
  {{- if le (include "trawl.search.mebibytes" (list "volumeSize" $requests.storage) | int64) (add $size (include "trawl.search.keepFree" $root)) }}
    {{- fail "search.volumeSize must be larger than search.size and search.keepFree together; make it twice search.size" }}
  {{- end }}
  {{- with $search.storageClass }}{{ $_ := set $object.spec "storageClassName" (toString .) }}{{ end }}
{{- else if eq $object.kind "Deployment" }}
  {{- $pod := $object.spec.template.spec }}
  {{- $engine := first $pod.containers }}
  {{- $values := dict "RETENTION" $search.retention "SIZE" (print $size "MiB") "KEEP_FREE" (print (include "trawl.search.keepFree" $root) "MiB") }}
  {{- range $engine.env }}{{ $_ := set . "value" (get $values .name | default .value) }}{{ end }}
  {{- with $search.image }}{{ $_ := set $engine "image" . }}{{ end }}
  {{- $_ := mergeOverwrite $engine.resources ($search.resources | default dict) }}
  {{- if eq $place "directory" }}
    {{- $_ := set $pod "nodeSelector" (dict "trawl.cloud/sensor" "true") }}
    {{- with $search.node }}{{ $_ := set $pod.nodeSelector "kubernetes.io/hostname" (toString .) }}
    {{- else }}
      {{- $own := dict "name" "TRAWL_ENGINE_NODE" "valueFrom" (dict "fieldRef" (dict "fieldPath" "spec.nodeName")) }}
      {{- $saved := dict "configMapKeyRef" (dict "name" "trawl-store-node" "key" "search" "optional" true) }}
      {{- $_ := set (first $pod.initContainers) "env" (list $own (dict "name" "TRAWL_OBSERVATIONS_NODE" "valueFrom" $saved)) }}
    {{- end }}
    {{- $_ := set $pod "tolerations" (list (dict "key" "trawl.cloud/sensor" "operator" "Exists")) }}
    {{- /* `trawl.volumes` moves it into dataDirectory. */}}
    {{- range $pod.volumes }}
      {{- if eq .name "data" }}{{ $_ := set (unset . "persistentVolumeClaim") "hostPath" (dict "path" "/var/lib/trawl/search" "type" "Directory") }}{{ end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{/*
deploy/components/search/clients. It is added after the patches, which replace whole lists. Takes the root context and the
Deployment of worker or gateway.
*/}}
{{- define "trawl.search.connect" }}
{{- $root := first . }}{{ $template := (last .).spec.template }}
{{- $search := $root.Values.search }}
{{- $container := first $template.spec.containers }}
{{- $url := $search.url | default (printf "https://trawl-search.%s.svc:9428" (include "trawl.namespace" $root)) }}
{{- $env := list }}
{{- range $name, $value := dict "URL" $url "INSERT_URL" $search.insertUrl "TENANT" $search.tenant }}
  {{- if $value }}{{ $env = append $env (dict "name" (print "TRAWL_SEARCH_" $name) "value" $value) }}{{ end }}
{{- end }}
{{- $mounts := list (dict "name" "search" "mountPath" "/search" "readOnly" true) }}
{{- $source := dict "name" "trawl-search" "optional" true }}
{{- $volumes := list (dict "name" "search" "projected" (dict "defaultMode" 0440 "sources" (list (dict "configMap" $source) (dict "secret" $source)))) }}
{{- if eq (last .).metadata.name "trawl-worker" }}
  {{- $mounts = append $mounts (dict "name" "search-spool" "mountPath" "/search-spool") }}
  {{- $volumes = append $volumes (dict "name" "search-spool" "emptyDir" (dict "medium" "Memory" "sizeLimit" "40Mi")) }}
{{- end }}
{{- $_ := set $container "env" (concat ($container.env | default list) $env) }}
{{- $_ := set $container "volumeMounts" (concat ($container.volumeMounts | default list) $mounts) }}
{{- $_ := set $template.spec "volumes" (concat ($template.spec.volumes | default list) $volumes) }}
{{- /* They read the CA when they start. */}}
{{- with $search.caPem }}{{ $_ := merge $template.metadata (dict "annotations" (dict "trawl.cloud/search-ca" (sha256sum .))) }}{{ end }}
{{- end }}

{{/* The rules of the NetworkPolicy for an engine of the user's. */}}
{{- define "trawl.network.search" }}
{{- range compact (list .Values.search.url .Values.search.insertUrl) }}
{{ include "trawl.network.url" (dict "url" . "scope" "name") }}
{{- end }}
{{- end }}
