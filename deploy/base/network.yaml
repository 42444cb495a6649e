# What may talk to what. Nothing may that is not listed here, in either direction. Four of the policies have no peers
# yet: network.yaml of the overlay or the values of the chart give them, and until then they allow nothing. A rule that is added
# here would widen every installation that has narrowed its policies. See docs/install/network.md.
#
# captured uses the node's network, so no NetworkPolicy reaches it. It opens no network socket: a Unix socket is the
# only way to it. Containers of one pod share one network: runner and reporter may both reach the store and the API
# server, but only the runner holds the store's credential, and only the reporter holds a token.
#
# Probes come from the node itself, which every implementation of NetworkPolicy lets through.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: default-deny
spec:
  podSelector: {}
  policyTypes: [Ingress, Egress]
---
# Names of the store, the audit sink and Hubble Relay. Taps know the API server and the worker by address; trawl-content
# has their resolver.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-dns
spec:
  podSelector:
    matchExpressions:
      - {key: app.kubernetes.io/name, operator: In, values: [trawl-operator, trawl-gateway, trawl-capture, trawl-worker, trawl-mirror]}
  policyTypes: [Egress]
  egress:
    - to:
        - namespaceSelector:
            matchLabels: {kubernetes.io/metadata.name: kube-system}
          podSelector:
            matchExpressions: [{key: k8s-app, operator: In, values: [kube-dns, coredns, node-local-dns]}]
        # NodeLocal DNSCache, at its usual address.
        - ipBlock: {cidr: 169.254.20.10/32}
      ports: [{protocol: UDP, port: 53}, {protocol: TCP, port: 53}]
    - to: [{namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: openshift-dns}}}]
      ports: [{protocol: UDP, port: 5353}, {protocol: TCP, port: 5353}]
---
# Clients, and the API server as their proxy, may connect to the gateway from anywhere; it authorizes each download.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-gateway-clients
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: trawl-gateway}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - {protocol: TCP, port: 8443}
---
# The gateway records a download with the operator before it hands it out, and trawl-mirror a change of a switch. No
# other client reaches the audit sink.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-audit-sink
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: trawl-operator}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchExpressions:
              - {key: app.kubernetes.io/name, operator: In, values: [trawl-gateway, trawl-mirror]}
      ports:
        - {protocol: TCP, port: 9444}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-audit-client
spec:
  podSelector:
    matchExpressions:
      - {key: app.kubernetes.io/name, operator: In, values: [trawl-gateway, trawl-mirror]}
  policyTypes: [Egress]
  egress:
    - to:
        - podSelector:
            matchLabels: {app.kubernetes.io/name: trawl-operator}
      ports:
        - {protocol: TCP, port: 9444}
---
# Sensors push alerts to the worker. The analyzers in their pods reach it too, but hold no token. The gateway searches the
# sensors' archives through it.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-worker
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: trawl-worker}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchExpressions: [{key: app.kubernetes.io/name, operator: In, values: [trawl-tap, trawl-gateway]}]
      ports: [{protocol: TCP, port: 8443}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-worker-client
spec:
  podSelector:
    matchExpressions: [{key: app.kubernetes.io/name, operator: In, values: [trawl-tap, trawl-gateway]}]
  policyTypes: [Egress]
  egress:
    - to: [{podSelector: {matchLabels: {app.kubernetes.io/name: trawl-worker}}}]
      ports: [{protocol: TCP, port: 8443}]
---
# Peers from the overlay, unless all content lies on the nodes: the servers of rules, the registries of overlays, and DNS.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-content
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: trawl-tap}
  policyTypes: [Egress]
  egress: []
---
# Peers from the overlay: the API server.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-api-server
spec:
  podSelector:
    matchExpressions:
      - key: app.kubernetes.io/name
        operator: In
        values: [trawl-operator, trawl-gateway, trawl-tap, trawl-capture, trawl-worker, trawl-mirror]
  policyTypes: [Egress]
  egress: []
---
# Peers from the overlay: the API server, as it looks from a pod, calls the webhooks.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-webhooks
spec:
  podSelector:
    matchLabels: {app.kubernetes.io/name: trawl-operator}
  policyTypes: [Ingress]
  ingress: []
---
# Peers from the overlay: the store.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-store
spec:
  podSelector:
    matchExpressions:
      - {key: app.kubernetes.io/name, operator: In, values: [trawl-operator, trawl-gateway, trawl-capture]}
  policyTypes: [Egress]
  egress: []
