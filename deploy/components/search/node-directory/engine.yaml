apiVersion: apps/v1
kind: Deployment
metadata:
  name: trawl-search
spec:
  template:
    spec:
      nodeSelector: {trawl.cloud/sensor: "true"}
      tolerations:
        - {key: trawl.cloud/sensor, operator: Exists}
      initContainers:
        # Keeps the pod from becoming ready with an empty directory on another node.
        - name: expiry
          env:
            - {name: TRAWL_ENGINE_NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            - {name: TRAWL_OBSERVATIONS_NODE, valueFrom: {configMapKeyRef: {name: trawl-store-node, key: search, optional: true}}}
      containers:
        - name: search
          env:
            # Set this to a sixth of the disk. The kubelet evicts pods when less than 15 % is free, and the disk history
            # leaves 20 % free.
            - {name: KEEP_FREE, value: 20GiB}
      volumes:
        - name: data
          persistentVolumeClaim: null
          hostPath: {path: /var/lib/trawl/search, type: Directory}
