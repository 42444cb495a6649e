# HTTPS to switches; add `to:` to narrow it to your management network. SSH needs a rule for each switch:
# samples/routeros_ssh_egress.example.yaml. API server, DNS and audit sink are allowed in base/network.yaml.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-mirror-devices
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: trawl-mirror}
  policyTypes: [Egress]
  egress:
    - ports: [{protocol: TCP, port: 443}]
