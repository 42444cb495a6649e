# Sees which ports are mirrored and what the device holds, and the taps at the other end of the mirrors.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: port-mirror-viewer
rules:
  - apiGroups: [trawl.cloud]
    resources: [networktaps, portmirrors]
    verbs: [get, list, watch]
