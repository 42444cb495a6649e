# The API server reaches the webhooks here. An operator is ready while its listeners answer, whatever store and ledger do.
apiVersion: v1
kind: Service
metadata:
  name: trawl-webhook
  labels: {app.kubernetes.io/name: trawl-operator}
spec:
  selector: {app.kubernetes.io/name: trawl-operator}
  ports:
    - {name: https, port: 443, targetPort: webhook}
---
# Filled by the operator with the certificate that it makes and rotates. It has no data here, so that applying it
# again keeps the certificate.
apiVersion: v1
kind: Secret
metadata:
  name: trawl-webhook-tls
type: Opaque
