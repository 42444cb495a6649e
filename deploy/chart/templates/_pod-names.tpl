{{/* Does to an object what components/pod-names does. Takes the root and the object. */}}
{{- define "trawl.podNames" }}
{{- $object := last . }}
{{- $name := printf "%s/%s" $object.kind $object.metadata.name }}
{{- if has $name (list "Deployment/trawl-worker" "Deployment/trawl-operator" "DaemonSet/trawl-captured") }}
  {{- $container := first $object.spec.template.spec.containers }}
  {{- $_ := set $container "env" (append ($container.env | default list) (dict "name" "TRAWL_POD_NAMES" "value" "true")) }}
{{- else if eq $name "ClusterRoleBinding/trawl-worker-pods" }}
  {{- $_ := set (first $object.subjects) "namespace" (include "trawl.namespace" (first .)) }}
{{- end }}
{{- end }}
