{{- /*
A managed control plane listens on port 443 and changes its addresses. The programs that run no analyzer get that port on every address,
so that captures go on and the status can tell of taps that are cut off.
*/}}
{{- include "trawl.restoreEmptySections" . }}
{{- $network := .Values.network }}
{{- $entries := $network.apiServer | default (ternary list (list "default") (not (empty $network.cilium))) }}
{{- if and (kindIs "slice" $entries) (has "default" $entries) (hasKey (include "trawl.network.apiEndpoints" . | fromJson) "443") }}
{{- $spec := include "trawl.network.base" (list . "trawl-api-server") | fromYaml }}
{{- range $spec.podSelector.matchExpressions }}{{ $_ := set . "values" (without .values "trawl-tap") }}{{ end }}
{{- $_ := set $spec "egress" (list (dict "ports" (list (dict "protocol" "TCP" "port" 443)))) }}
{{- $metadata := dict "name" "trawl-api-server-port" "namespace" (include "trawl.namespace" .) "labels" (dict "app.kubernetes.io/part-of" "trawl") }}
{{- $policy := dict "apiVersion" "networking.k8s.io/v1" "kind" "NetworkPolicy" "metadata" $metadata "spec" $spec }}
{{ mergeOverwrite $policy (get .Values.patches "NetworkPolicy/trawl-api-server-port" | default dict) | toYaml }}
{{- end }}
