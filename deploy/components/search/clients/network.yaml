apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-search-client
  labels: {app.kubernetes.io/part-of: trawl}
spec:
  podSelector:
    matchExpressions: [{key: app.kubernetes.io/name, operator: In, values: [trawl-gateway, trawl-worker]}]
  policyTypes: [Egress]
  egress:
    - to: [{podSelector: {matchLabels: {app.kubernetes.io/name: trawl-search}}}]
      ports: [{protocol: TCP, port: 9428}]
