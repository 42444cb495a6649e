apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-hubble
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: trawl-worker}
  policyTypes: [Egress]
  egress:
    - to:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: kube-system}
          podSelector:
            matchLabels: {k8s-app: hubble-relay}
      ports: [{protocol: TCP, port: 4245}]
