# ../directory/network.example.yaml, narrowed to the defaults of k3s.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-api-server
spec:
  egress:
    # The address of the machine may change with its DHCP lease.
    - ports: [{protocol: TCP, port: 6443}]
    - to: [{ipBlock: {cidr: 10.43.0.1/32}}]
      ports: [{protocol: TCP, port: 443}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-webhooks
spec:
  ingress:
    # The addresses of flannel and of the bridge on the first node.
    - from: [{ipBlock: {cidr: 10.42.0.0/31}}]
      ports: [{protocol: TCP, port: 9443}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-content
spec:
  # nixos-modules/install.sh adds the internet while a download is configured.
  egress:
    - to: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}, podSelector: {matchLabels: {k8s-app: kube-dns}}}]
      ports: [{protocol: UDP, port: 53}, {protocol: TCP, port: 53}]
