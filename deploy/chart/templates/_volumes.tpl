{{/* Changes the pod of a workload in place. Takes the root context, `Kind/name` of the workload, and the pod's spec. */}}
{{- define "trawl.volumes" }}
{{- $root := index . 0 }}{{ $name := index . 1 }}{{ $pod := index . 2 }}
{{- $config := include "trawl.config" $root | fromYaml }}
{{- $data := include "trawl.dataDirectory" $root }}
{{- $hasDirectoryLedger := not (or $root.Values.store.s3 $root.Values.audit.volume (dig "audit" "s3" "" $config)) }}
{{- $container := first $pod.containers }}

{{- range $pod.volumes }}
  {{- with .hostPath }}{{ $_ := set . "path" (regexReplaceAll "^/var/lib/trawl/" .path (print $data "/")) }}{{ end }}
  {{- if and (eq $name "Deployment/trawl-operator") (eq .name "audit") $hasDirectoryLedger }}
    {{- $_ := set (unset . "emptyDir") "hostPath" (dict "path" (print $data "/audit") "type" "Directory") }}
  {{- end }}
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

{{- /* A patch that replaces the volumes would remove the one that this container mounts. */}}
{{- if and (eq $name "DaemonSet/trawl-captured") (not (dig $name "spec" "template" "spec" "volumes" "" $root.Values.patches)) }}
  {{- $wanted := list (dig "store" "backend" "directory" "path" "" $config) (dig "sensor" "stateDirectory" "" $config) }}
  {{- if $hasDirectoryLedger }}{{ $wanted = append $wanted (print $data "/audit") }}{{ end }}
  {{- $directories := list }}
  {{- range $wanted }}{{ if hasPrefix (print $data "/") . }}{{ $directories = append $directories . }}{{ end }}{{ end }}
  {{- if $directories }}
    {{- $init := pick $container "image" "imagePullPolicy" "securityContext" | deepCopy }}
    {{- $_ := unset $init.securityContext.capabilities "add" }}
    {{- $init = merge $init (dict "name" "directories" "args" (prepend $directories "directories")
          "terminationMessagePolicy" "FallbackToLogsOnError"
          "resources" (dict "requests" (dict "cpu" "10m" "memory" "16Mi") "limits" (dict "memory" "64Mi"))
          "volumeMounts" (list (dict "name" "data" "mountPath" $data))) }}
    {{- $_ := set $pod "initContainers" (list $init) }}
    {{- $_ := set $pod "volumes" (append $pod.volumes (dict "name" "data" "hostPath" (dict "path" $data "type" "DirectoryOrCreate"))) }}
  {{- end }}
{{- end }}
{{- end }}
