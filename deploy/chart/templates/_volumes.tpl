{{/* The directory of the node that has the ledger; empty with store.s3 or audit.volume. */}}
{{- define "trawl.ledgerDirectory" }}
{{- if not (or .Values.store.s3 .Values.audit.volume) }}{{ include "trawl.dataDirectory" . }}/audit{{ end }}
{{- end }}

{{/* Changes the pod of a workload in place. Takes the root context, `Kind/name` of the workload, and the pod's spec. */}}
{{- define "trawl.volumes" }}
{{- $root := index . 0 }}{{ $name := index . 1 }}{{ $pod := index . 2 }}
{{- $config := include "trawl.config" $root | fromYaml }}
{{- $data := include "trawl.dataDirectory" $root }}
{{- $container := first $pod.containers }}

{{- range $pod.volumes }}
  {{- with .hostPath }}{{ $_ := set . "path" (regexReplaceAll "^/var/lib/trawl/" .path (print $data "/")) }}{{ end }}
  {{- if eq .name "archive" }}{{ $_ := set .hostPath "path" (include "trawl.archive.directory" $root) }}{{ end }}
  {{- /* With named entries, the gateway waits until the operator has filled them. */}}
  {{- if and (eq $name "Deployment/trawl-gateway") (eq .name "config") $config.signing.generate }}
    {{- $_ := set .configMap "items" (list (dict "key" "trawl.yaml" "path" "trawl.yaml") (dict "key" "public-keys" "path" "public-keys")) }}
  {{- end }}
  {{- if and (eq $name "Deployment/trawl-gateway") (eq .name "tls") (include "trawl.issuesCertificate" $root) }}
    {{- $_ := set .secret "secretName" "trawl-gateway-issued-tls" }}
    {{- $_ := set .secret "items" (list (dict "key" "tls.crt" "path" "tls.crt") (dict "key" "tls.key" "path" "tls.key")) }}
  {{- end }}
{{- end }}
{{- range $container.volumeMounts }}
  {{- if eq .name "store" }}{{ $_ := set . "mountPath" (print $data "/captures") }}{{ end }}
{{- end }}
{{- end }}

{{/*
Adds the init container that creates the directories of a node. It is added after the patches, which replace whole lists. Takes the
root context, the pod's spec of captured, and the container of captured as the chart has it.
*/}}
{{- define "trawl.createDirectories" }}
{{- $root := index . 0 }}{{ $pod := index . 1 }}{{ $container := index . 2 }}
{{- $config := include "trawl.config" $root | fromYaml }}
{{- $data := include "trawl.dataDirectory" $root }}
{{- $wanted := list (dig "store" "backend" "directory" "path" "" $config) (dig "sensor" "stateDirectory" "" $config) (include "trawl.ledgerDirectory" $root)
      (include "trawl.search.directory" $root) }}
{{- $directories := list }}
{{- range $wanted }}{{ if hasPrefix (print $data "/") . }}{{ $directories = append $directories . }}{{ end }}{{ end }}
{{- if $directories }}
  {{- $init := pick $container "image" "imagePullPolicy" "securityContext" | deepCopy }}
  {{- $_ := unset $init.securityContext.capabilities "add" }}
  {{- $init = merge $init (dict "name" "directories" "args" (prepend $directories "directories")
        "terminationMessagePolicy" "FallbackToLogsOnError"
        "resources" (dict "requests" (dict "cpu" "10m" "memory" "16Mi") "limits" (dict "memory" "64Mi"))
        "volumeMounts" (list (dict "name" "data-directory" "mountPath" $data))) }}
  {{- $_ := set $pod "initContainers" (append ($pod.initContainers | default list) $init) }}
  {{- $_ := set $pod "volumes" (append $pod.volumes (dict "name" "data-directory" "hostPath" (dict "path" $data "type" "DirectoryOrCreate"))) }}
{{- end }}
{{- end }}
