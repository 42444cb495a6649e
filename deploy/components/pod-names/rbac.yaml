apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trawl-worker-pods
rules:
  - {apiGroups: [""], resources: [pods], verbs: [list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: trawl-worker-pods
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: trawl-worker-pods}
subjects:
  - {kind: ServiceAccount, name: trawl-worker}
