# The gateway records here, with any operator, what it hands out.
apiVersion: v1
kind: Service
metadata:
  name: trawl-audit
  labels: {app.kubernetes.io/name: trawl-operator}
spec:
  selector: {app.kubernetes.io/name: trawl-operator}
  ports:
    - {name: https, port: 9444, targetPort: audit}
---
# Filled by the operator with the certificates that it makes and rotates: its own, and those of its callers. They have no
# data here, so that applying them again keeps the certificates.
apiVersion: v1
kind: Secret
metadata:
  name: trawl-audit-tls
type: Opaque
---
# What the gateway needs of it.
apiVersion: v1
kind: Secret
metadata:
  name: trawl-audit-client-gateway
type: Opaque
---
# The same for trawl-mirror, of the component port-mirror.
apiVersion: v1
kind: Secret
metadata:
  name: trawl-audit-client-mirror
type: Opaque
