{{- /* Secrets that the operator fills. They have no data here, so that applying them again removes nothing. */}}
{{- if include "trawl.generatesKey" . }}
---
apiVersion: v1
kind: Secret
metadata:
  name: trawl-generated-key
  namespace: {{ include "trawl.namespace" . }}
  labels: {app.kubernetes.io/part-of: trawl}
  annotations:
    helm.sh/resource-policy: keep
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
type: Opaque
{{- end }}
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
