{{/*
The rules of the NetworkPolicies: docs/install/network.md. Unless its comment says otherwise, a template prints items of a YAML list of rules.

A default opens only the ports that the values or the cluster name. It names few addresses, because addresses do not hold: Cilium's
ipBlock matches no node and no pod, and tunnels change the source of the API server's calls.
*/}}

{{/* The rule for one entry of the values. Takes {name, entry, direction, port}; port is for an entry that has none. */}}
{{- define "trawl.network.entry" }}
{{- $entry := .entry }}
{{- $peer := pick $entry "namespaceSelector" "podSelector" }}
{{- range $key, $selector := $peer }}
  {{- if not (kindIs "map" $selector) }}{{ fail (printf "network.%s: %s must be a label selector, such as {matchLabels: {app: minio}}" $.name $key) }}{{ end }}
  {{- /* The API server may drop an unknown field, and the empty selector that is left matches everything. */}}
  {{- range keys (omit $selector "matchLabels" "matchExpressions") }}
    {{- fail (printf "network.%s: %s has the key %s; put labels below matchLabels" $.name $key .) }}
  {{- end }}
{{- end }}
{{- if hasKey $entry "cidr" }}
  {{- if $peer }}{{ fail (printf "network.%s: an entry has both cidr and a selector; write one entry for each" .name) }}{{ end }}
  {{- if not (regexMatch "^[0-9a-fA-F.:]+/[0-9]+$" (toString $entry.cidr)) }}
    {{- fail (printf "network.%s: cidr %q must be a network, such as 192.0.2.10/32 or 2001:db8::10/128" .name (toString $entry.cidr)) }}
  {{- end }}
  {{- /* Without a port, the entry allows all of them. */}}
  {{- if and (eq .direction "to") (not $entry.port) (omit $entry "cidr" "except") }}
    {{- fail (printf "network.%s: the entry for %s has an empty port or an unknown key; write {cidr, port}" .name $entry.cidr) }}
  {{- end }}
  {{- $peer = dict "ipBlock" (pick $entry "cidr" "except") }}
{{- else }}
  {{- /* Without this, a misspelt cidr would allow every address. */}}
  {{- range keys (omit $entry "port" "namespaceSelector" "podSelector") }}
    {{- fail (printf "network.%s: an entry without cidr has the key %s; use cidr, except, namespaceSelector, podSelector and port" $.name .) }}
  {{- end }}
  {{- if not (or $peer $entry.port) }}{{ fail (printf "network.%s: an entry needs a cidr, a selector or a port" .name) }}{{ end }}
{{- end }}
{{- $port := .port }}
{{- if and (eq .direction "to") (not (kindIs "invalid" $entry.port)) }}{{ $port = toString $entry.port }}{{ end }}
{{- $ports := list (dict "protocol" "TCP") }}
{{- if $port }}
  {{- if regexMatch "^[0-9]+$" $port }}{{ $port = atoi $port }}{{ end }}
  {{- $ports = list (dict "protocol" "TCP" "port" $port) }}
  {{- if or (eq .name "dns") (eq (toString $port) "53") }}{{ $ports = append $ports (dict "protocol" "UDP" "port" $port) }}{{ end }}
{{- end }}
{{- $rule := dict "ports" $ports }}
{{- if $peer }}{{ $_ := set $rule .direction (list $peer) }}{{ end }}
- {{ toJson $rule }}
{{- end }}

{{/* The rules for a list of the values. Takes {name, entries, words, direction, port}; words has the rules of `default` and `dns`. */}}
{{- define "trawl.network.list" }}
{{- if not (kindIs "slice" .entries) }}{{ fail (printf "network.%s must be a list" .name) }}{{ end }}
{{- range .entries }}
  {{- if kindIs "map" . }}
{{ include "trawl.network.entry" (dict "name" $.name "entry" . "direction" $.direction "port" $.port) }}
  {{- else if hasKey $.words (toString .) }}
{{ get $.words . }}
  {{- else if ne (toString .) "none" }}
    {{- fail (printf "network.%s: %q is no entry; write {cidr, port}, selectors, %s or none" $.name (toString .) (keys $.words | sortAlpha | join ", ")) }}
  {{- end }}
{{- end }}
{{- end }}

{{/* One rule for each address. Takes {addresses, ports}. */}}
{{- define "trawl.network.addresses" }}
{{- range .addresses }}
- {to: [{ipBlock: {cidr: "{{ . }}/{{ contains ":" . | ternary 128 32 }}"}}], ports: {{ toJson $.ports }}}
{{- end }}
{{- end }}

{{/* The addresses of a Service, for plugins that judge a connection before it is translated. Takes {service, ports}. */}}
{{- define "trawl.network.service" }}
{{- include "trawl.network.addresses" (dict "addresses" (without (dig "spec" "clusterIPs" list .service) "None") "ports" .ports) }}
{{- end }}

{{/* The addresses of the API server by their port, as a JSON object. `helm template` sees no cluster, and gets none. */}}
{{- define "trawl.network.apiEndpoints" }}
{{- $found := dict }}
{{- range $slice := (lookup "discovery.k8s.io/v1" "EndpointSlice" "default" "").items }}
  {{- if eq (dig "labels" "kubernetes.io/service-name" "" .metadata) "kubernetes" }}
    {{- range .ports }}
      {{- $port := toString .port }}
      {{- range $slice.endpoints }}{{ $_ := set $found $port (concat (get $found $port | default list) .addresses) }}{{ end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- toJson $found }}
{{- end }}

{{/* These rules apply to taps too, so port 443 is open only on the API server's own addresses. */}}
{{- define "trawl.network.apiServer" }}
{{- $https := list (dict "protocol" "TCP" "port" 443) }}
{{- range $port, $addresses := include "trawl.network.apiEndpoints" . | fromJson }}
  {{- if eq $port "443" }}
    {{- include "trawl.network.addresses" (dict "addresses" $addresses "ports" $https) }}
  {{- else }}
- {ports: [{protocol: TCP, port: {{ $port }}}]}
  {{- end }}
{{- end }}
{{- include "trawl.network.service" (dict "service" (lookup "v1" "Service" "default" "kubernetes") "ports" $https) }}
{{- end }}

{{/*
The rules for the server of a URL. Takes {url, scope}. A policy knows no host names, so the scope says where the port is opened:
`any` everywhere; `name` everywhere unless the host is an IP address; `internet` on public addresses unless the host is an IP address.
*/}}
{{- define "trawl.network.url" }}
{{- $url := urlParse .url }}
{{- $host := lower $url.hostname }}
{{- $port := regexFind ":[0-9]+$" $url.host | trimPrefix ":" | default (eq $url.scheme "http" | ternary "80" "443") | atoi }}
{{- $ports := printf "[{protocol: TCP, port: %d}]" $port }}
{{- $isAddress := regexMatch "^[0-9.]+$|:" $host }}
{{- /* Policies see the port of the pod, which often is not that of its Service. */}}
{{- with regexFind "[^.]+\\.svc(\\.|$)" $host }}
- {to: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: {{ splitList "." . | first | quote }}}}}], ports: [{protocol: TCP}]}
{{- end }}
{{- if and $isAddress (ne .scope "any") }}
- {to: [{ipBlock: {cidr: "{{ $host }}/{{ contains ":" $host | ternary 128 32 }}"}}], ports: {{ $ports }}}
{{- else if eq .scope "internet" }}
- {to: {{ include "trawl.network.internet" . | fromYamlArray | toJson }}, ports: {{ $ports }}}
{{- else if eq $port 80 }}
{{- /* The metadata services of clouds answer on this port. */}}
- ports: {{ $ports }}
  to:
    - ipBlock: {cidr: 0.0.0.0/0, except: [100.100.100.200/32, 168.63.129.16/32, 169.254.0.0/16]}
    - ipBlock: {cidr: "::/0", except: ["fd00:c1::a9fe:a9fe/128", "fd00:ec2::254/128", "fd20:ce::254/128", "fe80::/10"]}
    - namespaceSelector: {}
{{- else }}
- {ports: {{ $ports }}}
{{- end }}
{{- end }}

{{/* Peers, not rules: all but private, shared and link-local addresses and Azure's host, also behind NAT64. */}}
{{- define "trawl.network.internet" }}
- ipBlock: {cidr: 0.0.0.0/0, except: [10.0.0.0/8, 100.64.0.0/10, 168.63.129.16/32, 169.254.0.0/16, 172.16.0.0/12, 192.168.0.0/16]}
- ipBlock: {cidr: "2000::/3"}
- ipBlock:
    cidr: "64:ff9b::/96"
    except: ["64:ff9b::a00:0/104", "64:ff9b::6440:0/106", "64:ff9b::a83f:8110/128", "64:ff9b::a9fe:0/112", "64:ff9b::ac10:0/108", "64:ff9b::c0a8:0/112"]
{{- end }}

{{/* Both buckets or their proxies, and the issuers of their credentials. */}}
{{- define "trawl.network.store" }}
{{- $config := include "trawl.config" . | fromYaml }}
{{- $store := .Values.store }}
{{- $urls := list }}
{{- range compact (list (dig "store" "backend" "s3" nil $config) (dig "audit" "s3" nil $config)) }}
  {{- $urls = append $urls (.proxy | default .endpoint) }}
  {{- if not .proxy }}
    {{- if dig "secrets" "webIdentityAudience" "" $config }}{{ $urls = append $urls "https://sts.amazonaws.com" }}{{ end }}
    {{- range compact (values $store.credentials) }}{{ $urls = append $urls (get . "sts-endpoint") }}{{ end }}
  {{- end }}
{{- end }}
{{- range compact $urls | sortAlpha }}
{{ include "trawl.network.url" (dict "url" (trim .) "scope" "any") }}
{{- end }}
{{- range $store.credentials }}
  {{- with get (. | default dict) "metadata-endpoint" }}
{{ include "trawl.network.url" (dict "url" (trim .) "scope" "name") }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The proxy for content. Without one, or for its exceptions, the servers of the downloads in trawl.yaml. */}}
{{- define "trawl.network.content" }}
{{- $config := include "trawl.config" . | fromYaml }}
{{- $content := $config.content | default dict }}
{{- with $content.proxy }}
{{ include "trawl.network.url" (dict "url" . "scope" "name") }}
{{- end }}
{{- if or (not $content.proxy) $content.noProxy }}
  {{- $urls := list }}
  {{- range pick ($config.analyzers | default dict) "suricata" "zeek" }}
    {{- $upstream := get (. | default dict) "upstream" | default dict }}
    {{- if hasKey $upstream "suricataUpdate" }}{{ $urls = append $urls "https://rules.emergingthreats.net" }}{{ end }}
    {{- $words := append ((get $upstream "suricataUpdate" | default dict).arguments | default list) (get $upstream "archive" | default dict).url }}
    {{- range $words }}{{ $urls = append $urls (regexFind "https?://[^/ ]+" (toString .)) }}{{ end }}
  {{- end }}
  {{- range compact $urls }}
{{ include "trawl.network.url" (dict "url" . "scope" "internet") }}
  {{- end }}
{{- end }}
{{- end }}

{{/* The spec of a policy of base/network.yaml. Takes a list of the root context and its name. */}}
{{- define "trawl.network.base" }}
{{- range (first .).Files.Get "manifests/directory.yaml" | splitList "\n---\n" }}
  {{- if and (contains "\nkind: NetworkPolicy\n" .) (contains (printf "\n  name: %s\n" (last $)) .) }}{{ (fromYaml .).spec | toYaml }}{{ end }}
{{- end }}
{{- end }}

{{/* What the values change in the NetworkPolicies, by kind and name. */}}
{{- define "trawl.network" }}
{{- $network := .Values.network }}
{{- $dnsPorts := list (dict "protocol" "UDP" "port" 53) (dict "protocol" "TCP" "port" 53) }}
{{- $clusterDns := (include "trawl.network.base" (list . "trawl-dns") | fromYaml).egress | toYaml }}

{{- /* What an empty list means. Values that name the API server's addresses describe the whole network: they get no defaults. */}}
{{- $lists := dict }}
{{- range list "apiServer" "webhooks" "store" "content" "dns" "switches" }}{{ $_ := set $lists . (list "default") }}{{ end }}
{{- $addresses := list }}
{{- if kindIs "slice" $network.apiServer }}
  {{- range $network.apiServer }}
    {{- if and (kindIs "map" .) (hasKey . "cidr") }}{{ $addresses = append $addresses (pick . "cidr" "except") }}{{ end }}
  {{- end }}
{{- end }}
{{- if not $addresses }}
  {{- /* A misspelt list would leave its default open. */}}
  {{- range keys (omit $network "apiServer" "webhooks" "store" "content" "dns" "switches" "search" "notifications" "cilium") }}
    {{- fail (printf "network.%s is no value; there are apiServer, webhooks, store, content, dns, switches, search, notifications and cilium" .) }}
  {{- end }}
{{- else }}
  {{- $lists = omit $lists "dns" }}
  {{- range $name, $entries := dict "webhooks" $addresses "store" list "content" list }}{{ $_ := set $lists $name $entries }}{{ end }}
{{- end }}
{{- if and .Values.portMirror.secrets (not $network.switches) }}
  {{- fail "portMirror.secrets needs network.switches, such as [{cidr: 192.0.2.0/24}], or [default] for port 443 of every address" }}
{{- end }}
{{- if $network.cilium }}{{ $_ := set $lists "apiServer" list }}{{ end }}
{{- range $name, $entries := pick $network "apiServer" "webhooks" "store" "content" "dns" "switches" }}
  {{- if $entries }}{{ $_ := set $lists $name $entries }}{{ end }}
{{- end }}
{{- if eq (include "trawl.search.place" .) "external" }}{{ $_ := set $lists "search" ($network.search | default (list "default")) }}{{ end }}

{{- /* Taps get the resolvers that are known, not port 53 of every address. 169.254.25.10 is Kubespray's cache. */}}
{{- $tapDns := printf "%s\n- {to: [{ipBlock: {cidr: 169.254.25.10/32}}], ports: %s}" $clusterDns (toJson $dnsPorts) }}
{{- if and (kindIs "slice" $lists.content) (or (has "default" $lists.content) (has "dns" $lists.content)) }}
  {{- $tapDns = print $tapDns (include "trawl.network.service" (dict "service" (lookup "v1" "Service" "kube-system" "kube-dns") "ports" $dnsPorts)) }}
{{- end }}
{{- with $network.dns }}
  {{- $tapDns = include "trawl.network.list" (dict "name" "dns" "entries" . "words" (dict "default" $tapDns) "direction" "to" "port" "53") }}
{{- end }}

{{- $policies := dict
      "apiServer" (dict "name" "trawl-api-server" "template" "trawl.network.apiServer")
      "store" (dict "name" "trawl-store" "template" "trawl.network.store")
      "content" (dict "name" "trawl-content" "template" "trawl.network.content" "rules" $tapDns)
      "dns" (dict "name" "trawl-dns" "port" "53" "rules" (printf "%s\n- {ports: %s}" $clusterDns (toJson $dnsPorts)))
      "switches" (dict "name" "trawl-mirror-devices" "port" "443" "rules" "- {ports: [{protocol: TCP, port: 443}]}")
      "search" (dict "name" "trawl-search-client" "template" "trawl.network.search")
      "webhooks" (dict "name" "trawl-webhooks" "port" "9443" "rules" "- {ports: [{protocol: TCP, port: 9443}]}") }}
{{- range $name, $entries := $lists }}
  {{- $policy := get $policies $name }}
  {{- $words := dict "default" (get $policy "rules") }}
  {{- if and $policy.template (kindIs "slice" $entries) (has "default" $entries) }}
    {{- $_ := set $words "default" (printf "%s\n%s" (include $policy.template $) $words.default) }}
  {{- end }}
  {{- if eq $name "content" }}{{ $_ := set $words "dns" $tapDns }}{{ end }}
  {{- $isIngress := eq $name "webhooks" }}
  {{- $rules := include "trawl.network.list" (dict "name" $name "entries" $entries "words" $words "direction" (ternary "from" "to" $isIngress) "port" (get $policy "port")) }}
NetworkPolicy/{{ $policy.name }}:
  spec: { {{- ternary "ingress" "egress" $isIngress }}: {{ fromYamlArray $rules | default list | uniq | toJson }}}
  {{- if and (eq $name "apiServer") (not (or $network.cilium (fromYamlArray $rules))) }}
  metadata: {annotations: {kubernetes.io/description: "Trawl cannot reach the API server until you set the value network.apiServer: docs/install/network.md"}}
  {{- end }}
{{- end }}
{{- end }}
