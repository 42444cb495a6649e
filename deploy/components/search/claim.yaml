# Larger than SIZE in engine.yaml, which the newest two days and merges can exceed.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: trawl-search
  labels: {app.kubernetes.io/name: trawl-search, app.kubernetes.io/part-of: trawl}
spec:
  accessModes: [ReadWriteOnce]
  resources:
    requests: {storage: 20Gi}
