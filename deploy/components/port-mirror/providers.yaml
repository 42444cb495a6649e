# The providers that admission accepts for new PortMirrors. The operator reads them when it starts.
apiVersion: v1
kind: ConfigMap
metadata:
  name: trawl-config
data:
  mirror-providers: MikroTikRouterOS7,MikroTikRouterOS7SSH
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: trawl-operator
spec:
  template:
    spec:
      containers:
        - name: operator
          env:
            - {name: MIRROR_PROVIDERS, valueFrom: {configMapKeyRef: {name: trawl-config, key: mirror-providers}}}
