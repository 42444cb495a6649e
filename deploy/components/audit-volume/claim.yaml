apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: trawl-audit
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 1Gi}
