{{- define "trawl.egress" }}
  spec:
    egress:
    {{- range . }}
      - to: [{ipBlock: {cidr: {{ .cidr | quote }}}}]
        ports: [{protocol: TCP, port: {{ .port }}}{{ if eq (int .port) 53 }}, {protocol: UDP, port: 53}{{ end }}]
    {{- else }} []{{ end }}
{{- end }}

{{/* What the values change in the NetworkPolicies, by kind and name. */}}
{{- define "trawl.network" }}
{{- $v := .Values }}
{{- $_ := required "network.apiServer is required: no program reaches the API server without it" (first $v.network.apiServer) }}
NetworkPolicy/trawl-api-server: {{ include "trawl.egress" $v.network.apiServer }}
NetworkPolicy/trawl-store: {{ include "trawl.egress" $v.network.store }}
NetworkPolicy/trawl-content: {{ include "trawl.egress" $v.network.content }}
NetworkPolicy/trawl-webhooks:
  spec:
    ingress:
    {{- range $v.network.apiServer }}
      - {from: [{ipBlock: {cidr: {{ .cidr | quote }}}}], ports: [{protocol: TCP, port: 9443}]}
    {{- end }}
{{- end }}
