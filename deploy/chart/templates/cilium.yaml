{{- /* deploy/components/cilium, with the ports of this cluster. */}}
{{- include "trawl.restoreEmptySections" . }}
{{- if .Values.network.cilium }}
{{- $ports := list }}
{{- range include "trawl.network.apiEndpoints" . | fromJson | keys | sortAlpha | default (list "443" "6443") }}{{ $ports = append $ports (dict "protocol" "TCP" "port" .) }}{{ end }}
{{- $pods := (include "trawl.network.base" (list . "trawl-api-server") | fromYaml).podSelector }}
{{- $policy := dict "apiVersion" "cilium.io/v2" "kind" "CiliumNetworkPolicy"
      "metadata" (dict "name" "trawl-api-server" "namespace" (.Values.namespace | default .Release.Namespace))
      "spec" (dict "endpointSelector" $pods "egress" (list (dict "toEntities" (list "kube-apiserver") "toPorts" (list (dict "ports" $ports))))) }}
{{ mergeOverwrite $policy (get .Values.patches "CiliumNetworkPolicy/trawl-api-server" | default dict) | toYaml }}
{{- end }}
