# port-mirror-admin under its former name, so that existing bindings keep working. A test keeps the rules equal.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: trawl-port-mirror-admin
rules:
  - apiGroups: [trawl.cloud]
    resources: [networktaps]
    verbs: [get, list, watch]
  - apiGroups: [trawl.cloud]
    resources: [portmirrors]
    verbs: [get, list, watch, create, update, patch, delete]
