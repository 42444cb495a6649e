# Lets Prometheus read the metrics. They name no host, user or capture, but other pods do not need them.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-measurements
spec:
  podSelector:
    matchExpressions:
      - {key: app.kubernetes.io/name, operator: In, values: [trawl-operator, trawl-gateway, trawl-tap, trawl-worker, trawl-mirror, trawl-search]}
  policyTypes: [Ingress]
  ingress:
    - from:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: monitoring}
      ports:
        - {protocol: TCP, port: 8081}
