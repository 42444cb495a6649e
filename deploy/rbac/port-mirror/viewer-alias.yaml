# port-mirror-viewer under its former name, so that existing bindings keep working. A test keeps the rules equal.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: trawl-port-mirror-viewer
rules:
  - apiGroups: [trawl.cloud]
    resources: [networktaps, portmirrors]
    verbs: [get, list, watch]
