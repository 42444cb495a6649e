apiVersion: v1
kind: Service
metadata:
  name: trawl-search
  labels: {app.kubernetes.io/name: trawl-search, app.kubernetes.io/part-of: trawl}
spec:
  selector: {app.kubernetes.io/name: trawl-search}
  # Searches go on while a failing expiry keeps the pod from being ready.
  publishNotReadyAddresses: true
  ports:
    - {name: https, port: 9428, targetPort: 9428}
