{{- /*
The operator fills this Secret. It has no data here, so that applying it again removes nothing. A forced upgrade empties it, and the
operator issues another certificate. A signing key cannot be made again, so its Secret must never be in the chart.
*/}}
{{- include "trawl.restoreEmptySections" . }}
{{- if include "trawl.issuesCertificate" . }}
---
apiVersion: v1
kind: Secret
metadata:
  name: trawl-gateway-issued-tls
  namespace: {{ include "trawl.namespace" . }}
  labels: {app.kubernetes.io/part-of: trawl}
type: Opaque
{{- end }}
