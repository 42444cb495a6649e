{{- /* The Secret of the receivers, and deploy/components/notifications with their ports. */}}
{{- include "trawl.restoreEmptySections" . }}
{{- $metadata := dict "name" "trawl-notifications" "namespace" (include "trawl.namespace" .) "labels" (dict "app.kubernetes.io/part-of" "trawl") }}
{{- $config := (include "trawl.config" . | fromYaml).notifications | default dict }}
{{- $secrets := .Values.notifications.secrets | default dict }}
{{- $objects := list }}
{{- /* The operator would refuse these too, but only after they have been written into a ConfigMap. */}}
{{- range keys (omit $config "installation" "blindSeconds" "receivers") }}
  {{- fail (printf "notifications.%s is no field of trawl.yaml; put URLs and tokens into the value notifications.secrets" .) }}
{{- end }}
{{- $default := "" }}
{{- range $receiver := $config.receivers }}
  {{- if or (and .url (has (toString .format) (list "slack" "teams"))) (regexMatch "[@?]" (print .url .proxy)) }}
    {{- fail (printf "notifications: the URL of %v is a secret; use urlSecret, and a proxy without a password" .name) }}
  {{- end }}
  {{- range keys (omit . "name" "format" "url" "urlSecret" "tokenSecret" "caPem" "proxy" "topics" "labels" "severityInName") }}
    {{- fail (printf "notifications: %v has the unknown field %s" $receiver.name .) }}
  {{- end }}
  {{- range $field, $key := pick . "urlSecret" "tokenSecret" }}
    {{- if or (not (regexMatch "^[-\\w.]{1,63}$" $key)) (and $secrets (not (hasKey $secrets $key))) }}
      {{- fail (printf "notifications: %s of %v must be a key of notifications.secrets, or of your Secret" $field $receiver.name) }}
    {{- end }}
  {{- end }}
  {{- $url := or .proxy .url (get $secrets (.urlSecret | default "")) }}
  {{- /* A Secret of the user's own is not read. With the entry `default`, its URL is assumed to have port 443. */}}
  {{- if not (or $url $.Values.network.notifications) }}
    {{- fail (printf "notifications: the URL of %v is in your Secret, so set network.notifications, such as [default] for port 443 of every address" .name) }}
  {{- end }}
  {{- $url = $url | default "https://unknown" | trim }}
  {{- $origin := regexReplaceAll "//.*@" (regexFind "^https?://[^/?#]+" $url) "//" | required (printf "notifications: the URL of %v must begin with http:// or https://" .name) }}
  {{- $default = print $default (include "trawl.network.url" (dict "url" $origin "scope" "name")) }}
{{- end }}
{{- if $config.receivers }}
  {{- $entries := .Values.network.notifications | default (list "default") }}
  {{- $rules := include "trawl.network.list" (dict "name" "notifications" "entries" $entries "words" (dict "default" $default) "direction" "to" "port" "") }}
  {{- $spec := dict "podSelector" (dict "matchLabels" (dict "app.kubernetes.io/name" "trawl-operator")) "policyTypes" (list "Egress")
        "egress" (fromYamlArray $rules | default list | uniq) }}
  {{- $objects = append $objects (dict "apiVersion" "networking.k8s.io/v1" "kind" "NetworkPolicy" "metadata" $metadata "spec" $spec) }}
{{- end }}
{{- with $secrets }}
  {{- $data := dict }}
  {{- range $key, $value := . }}{{ $_ := set $data $key (include "trawl.text" $value | b64enc) }}{{ end }}
  {{- $objects = append $objects (dict "apiVersion" "v1" "kind" "Secret" "metadata" $metadata "type" "Opaque" "data" $data) }}
{{- end }}
{{- range $objects }}
---
{{ mergeOverwrite (deepCopy .) (get $.Values.patches (print .kind "/trawl-notifications") | default dict) | toYaml }}
{{- end }}
