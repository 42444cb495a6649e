# Lets trawl-mirror reach one switch by SSH, for the provider MikroTikRouterOS7SSH. Put in the address of yours.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-mirror-ssh-core-switch
  namespace: trawl-system
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: trawl-mirror}
  policyTypes: [Egress]
  egress:
    - to: [{ipBlock: {cidr: 198.51.100.2/32}}]
      ports: [{protocol: TCP, port: 22}]
