{{/* What the values for platforms change in objects, by kind and name. */}}
{{- define "trawl.platform" }}
{{- end }}
