# What the programs may reach outside Trawl. Copy this file to network.yaml: it works unedited if the API server has
# the port 6443. docs/install/network.md says how to narrow each rule. A policy that you leave out keeps the rules of
# base/network.yaml, which are none except for DNS.
#
# The API server. Change the port if this prints another:
#   kubectl get endpointslices -n default -l kubernetes.io/service-name=kubernetes
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-api-server
spec:
  egress:
    - ports: [{protocol: TCP, port: 6443}]
    # The analyzers of taps get these rules too. For port 443, name the subnet of the endpoints and the Service default/kubernetes:
    # - to: [{ipBlock: {cidr: 192.0.2.0/24}}, {ipBlock: {cidr: 10.96.0.1/32}}]
    #   ports: [{protocol: TCP, port: 443}]
---
# The API server calls the webhooks from the address of a tunnel or a pod in many clusters.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-webhooks
spec:
  ingress:
    - ports: [{protocol: TCP, port: 9443}]
---
# The ports of store, ledger, STS and their proxy. For a store inside the cluster, it is the port of its pods, not of its Service.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-store
spec:
  egress:
    - ports: [{protocol: TCP, port: 443}]
    - ports: [{protocol: TCP, port: 9000}]
---
# The resolver of all programs but taps.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-dns
spec:
  egress:
    - ports: [{protocol: UDP, port: 53}, {protocol: TCP, port: 53}]
    - to: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: openshift-dns}}}]
      ports: [{protocol: UDP, port: 5353}, {protocol: TCP, port: 5353}]
---
# Rules from the internet, and the resolver of taps. The analyzers share the network of their pod: narrow this to a mirror,
# registry or proxy of your own if you have one, and leave it out if all content lies on the nodes.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-content
spec:
  egress:
    - to:
        - ipBlock:
            cidr: 0.0.0.0/0
            except: [10.0.0.0/8, 100.64.0.0/10, 168.63.129.16/32, 169.254.0.0/16, 172.16.0.0/12, 192.168.0.0/16]
        - ipBlock: {cidr: "2000::/3"}
        # The same IPv4 addresses behind NAT64.
        - ipBlock:
            cidr: "64:ff9b::/96"
            except: ["64:ff9b::a00:0/104", "64:ff9b::6440:0/106", "64:ff9b::a83f:8110/128", "64:ff9b::a9fe:0/112", "64:ff9b::ac10:0/108", "64:ff9b::c0a8:0/112"]
      ports: [{protocol: TCP, port: 443}]
    - to:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: kube-system}
          podSelector:
            matchExpressions: [{key: k8s-app, operator: In, values: [kube-dns, coredns, node-local-dns]}]
        # NodeLocal DNSCache, at its usual address and at Kubespray's.
        - ipBlock: {cidr: 169.254.20.10/32}
        - ipBlock: {cidr: 169.254.25.10/32}
      ports: [{protocol: UDP, port: 53}, {protocol: TCP, port: 53}]
    - to: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: openshift-dns}}}]
      ports: [{protocol: UDP, port: 5353}, {protocol: TCP, port: 5353}]
