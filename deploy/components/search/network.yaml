# Only worker and gateway reach the engine, and it reaches nothing. The pods of taps are left out because their analyzers
# share their network, and Prometheus because the engine serves metrics and searches on one port.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-search
  labels: {app.kubernetes.io/part-of: trawl}
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: trawl-search}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchExpressions: [{key: app.kubernetes.io/name, operator: In, values: [trawl-gateway, trawl-worker]}]
      ports: [{protocol: TCP, port: 9428}]
