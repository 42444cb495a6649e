apiVersion: apps/v1
kind: Deployment
metadata:
  name: trawl-gateway
spec:
  template:
    spec:
      nodeSelector: {trawl.cloud/sensor: "true"}
      tolerations:
        - {key: trawl.cloud/sensor, operator: Exists}
      containers:
        - name: gateway
          volumeMounts:
            - {name: store, mountPath: /var/lib/trawl/captures, readOnly: true}
      volumes:
        - name: credentials # the directory needs none
          secret: null
          emptyDir: {}
        - name: store
          hostPath: {path: /var/lib/trawl/captures, type: Directory}
