{{/* The SELinux type of the pods that mount directories of the node. */}}
{{- define "trawl.seLinuxType" }}
{{- $default := .Values.openshift.enabled | default false | ternary "spc_t" "" }}
{{- $type := .Values.seLinux.type | default $default | toString }}
{{- if not (regexMatch "^([A-Za-z][A-Za-z0-9_.-]{0,127})?$" $type) }}
  {{- fail (printf "seLinux.type: %q must be the name of a type, such as spc_t" $type) }}
{{- end }}
{{- $type }}
{{- end }}

{{/* Writes the values `hubble` into the container of the worker. Takes a list of both. */}}
{{- define "trawl.setHubbleEnvironment" }}
{{- $hubble := first . }}
{{- $worker := last . }}
{{- range $name, $value := dict "HUBBLE_RELAY" $hubble.relay "HUBBLE_SERVER_NAME" $hubble.serverName "HUBBLE_CLUSTER" $hubble.cluster }}
  {{- if $value }}
    {{- $env := list }}
    {{- range $worker.env }}{{ if ne .name $name }}{{ $env = append $env . }}{{ end }}{{ end }}
    {{- $_ := set $worker "env" (append $env (dict "name" $name "value" (toString $value))) }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The egress rule for a URL of Relay. A policy sees the port of the pod behind a Service, not the port in the URL. */}}
{{- define "trawl.hubbleEgress" }}
{{- if not (regexMatch "^https?://[^/@]+:[0-9]+/?$" .) }}
  {{- fail (printf "hubble.relay: %q must be https://HOST:PORT, or http://HOST:PORT for a Relay without TLS" .) }}
{{- end }}
{{- $url := urlParse . }}
{{- if regexMatch "^[^.]+[.][^.]+[.]svc([.]|$)" $url.hostname }}
to:
  - namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: {{ index (splitList "." $url.hostname) 1 | toJson }}}}
    podSelector: {matchLabels: {k8s-app: hubble-relay}}
ports: [{protocol: TCP, port: 4245}]
{{- else }}
ports:
  {{- range list 4245 (splitList ":" $url.host | last | atoi) | uniq }}
  - {protocol: TCP, port: {{ . }}}
  {{- end }}
{{- end }}
{{- end }}

{{/* What the values for platforms change in objects, by kind and name. */}}
{{- define "trawl.platform" }}
{{- with $type := include "trawl.seLinuxType" . }}
{{- $names := list "DaemonSet/trawl-captured" }}
{{- if not $.Values.store.s3 }}{{ $names = concat $names (list "Deployment/trawl-operator" "Deployment/trawl-gateway") }}{{ end }}
{{- if eq (include "trawl.search.place" $) "directory" }}{{ $names = append $names "Deployment/trawl-search" }}{{ end }}
{{- range $names }}
{{ . }}:
  spec: {template: {spec: {securityContext: {seLinuxOptions: {type: {{ toJson $type }}}}}}}
{{- end }}
{{- end }}
{{- with .Values.hubble.relay }}
NetworkPolicy/trawl-hubble:
  spec: {egress: [{{ include "trawl.hubbleEgress" (toString .) | fromYaml | toJson }}]}
{{- end }}
{{- end }}
