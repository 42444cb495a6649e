apiVersion: cilium.io/v2
kind: CiliumNetworkPolicy
metadata:
  name: trawl-api-server
spec:
  endpointSelector:
    matchExpressions:
      - key: app.kubernetes.io/name
        operator: In
        values: [trawl-operator, trawl-gateway, trawl-tap, trawl-capture, trawl-worker, trawl-mirror]
  egress:
    - toEntities: [kube-apiserver]
      # The entity is the whole node of the API server, with its kubelet and etcd.
      toPorts:
        - ports: [{protocol: TCP, port: "443"}, {protocol: TCP, port: "6443"}]
