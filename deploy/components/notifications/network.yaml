apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-notifications
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: trawl-operator}
  policyTypes: [Egress]
  egress:
    # HTTPS and Alertmanager.
    - ports: [{protocol: TCP, port: 443}, {protocol: TCP, port: 9093}]
