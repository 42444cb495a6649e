# Two of each, on different nodes where there are any. Of the operators one leads, and both answer webhooks and take
# audit records; that needs a ledger in a bucket, which all of them write.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: trawl-operator
spec:
  replicas: 2
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: 1}
  template:
    spec:
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: trawl-operator}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: trawl-gateway
spec:
  replicas: 2
  template:
    spec:
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: trawl-gateway}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: trawl-worker
spec:
  replicas: 2
  template:
    spec:
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: trawl-worker}
