# The Secrets of your switches; these two are those of the samples. Never leave the list empty: that means all Secrets,
# including the credential that deletes captures.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: trawl-mirror-devices
rules:
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [lab-switch, core-switch]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: trawl-mirror-devices
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: trawl-mirror-devices}
subjects:
  - {kind: ServiceAccount, name: trawl-mirror}
