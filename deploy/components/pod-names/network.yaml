# A runner asks the worker for pods after its capture.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-pod-names
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: trawl-worker}
  policyTypes: [Ingress]
  ingress:
    - from: [{podSelector: {matchLabels: {app.kubernetes.io/name: trawl-capture}}}]
      ports: [{protocol: TCP, port: 8443}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-pod-names-client
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: trawl-capture}
  policyTypes: [Egress]
  egress:
    - to: [{podSelector: {matchLabels: {app.kubernetes.io/name: trawl-worker}}}]
      ports: [{protocol: TCP, port: 8443}]
