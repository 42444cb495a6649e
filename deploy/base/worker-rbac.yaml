apiVersion: v1
kind: ServiceAccount
metadata:
  name: trawl-worker
automountServiceAccountToken: false
---
# Asking the API server which ServiceAccount and node a sensor's token belongs to.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trawl-worker-reviews
rules:
  - {apiGroups: [authentication.k8s.io], resources: [tokenreviews], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: trawl-worker-reviews
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: trawl-worker-reviews}
subjects:
  - {kind: ServiceAccount, name: trawl-worker, namespace: trawl-system}
---
# Finding the tap of that ServiceAccount.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: trawl-worker
rules:
  - {apiGroups: [trawl.cloud], resources: [networktaps], verbs: [list]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: trawl-worker
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: trawl-worker}
subjects:
  - {kind: ServiceAccount, name: trawl-worker}
