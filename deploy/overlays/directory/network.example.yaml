# The addresses that differ per cluster. Copy this file to network.yaml and put yours in.
#
# The API server: its own addresses and port, and the address of its Service, because some network plugins judge a
# connection before it is translated and some after:
#   kubectl get endpointslices -n default -l kubernetes.io/service-name=kubernetes -o yaml
#   kubectl get service -n default kubernetes
# Where it calls the webhooks from is the same addresses in most clusters. Behind konnectivity it is the agent's pod:
# then write a namespaceSelector and podSelector in place of the ipBlock.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-api-server
spec:
  egress:
    - to:
        - ipBlock: {cidr: 192.0.2.10/32}
      ports:
        - {protocol: TCP, port: 6443}
    - to:
        - ipBlock: {cidr: 10.96.0.1/32}
      ports:
        - {protocol: TCP, port: 443}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-webhooks
spec:
  ingress:
    - from:
        - ipBlock: {cidr: 192.0.2.10/32}
      ports:
        - {protocol: TCP, port: 9443}
---
# Rules from the internet. The analyzers share the network of their pod: narrow this to a mirror or registry of your own
# if you have one, and leave it out if all content lies on the nodes.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-content
spec:
  egress:
    - to: [{ipBlock: {cidr: 0.0.0.0/0, except: [10.0.0.0/8, 172.16.0.0/12, 192.168.0.0/16, 169.254.0.0/16]}}]
      ports: [{protocol: TCP, port: 443}]
    - to: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: kube-system}}, podSelector: {matchLabels: {k8s-app: kube-dns}}}]
      ports: [{protocol: UDP, port: 53}, {protocol: TCP, port: 53}]
# For another resolver than CoreDNS, NodeLocal DNSCache at 169.254.20.10 or that of OpenShift:
# ---
# apiVersion: networking.k8s.io/v1
# kind: NetworkPolicy
# metadata:
#   name: trawl-dns
# spec:
#   egress:
#     - to: [{ipBlock: {cidr: 10.96.0.10/32}}]
#       ports: [{protocol: UDP, port: 53}, {protocol: TCP, port: 53}]
