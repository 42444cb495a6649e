apiVersion: apps/v1
kind: Deployment
metadata:
  name: trawl-operator
spec:
  template:
    spec:
      nodeSelector: {trawl.cloud/sensor: "true"}
      tolerations:
        - {key: trawl.cloud/sensor, operator: Exists}
      containers:
        - name: operator
          volumeMounts:
            - {name: store, mountPath: /var/lib/trawl/captures}
            - {name: audit, mountPath: /var/lib/trawl/audit}
      volumes:
        - name: credentials # the directory needs none
          secret: null
          emptyDir: {}
        - name: store
          hostPath: {path: /var/lib/trawl/captures, type: Directory}
        - name: audit
          hostPath: {path: /var/lib/trawl/audit, type: Directory}
