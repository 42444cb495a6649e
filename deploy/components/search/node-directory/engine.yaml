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
