# Each tap and each capture has a ServiceAccount of its own, so the subject is a group. The binding holds only for pods in
# this namespace.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: trawl-constraints
rules:
  - {apiGroups: [security.openshift.io], resources: [securitycontextconstraints], resourceNames: [trawl], verbs: [use]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: trawl-constraints
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: trawl-constraints}
subjects:
  - {apiGroup: rbac.authorization.k8s.io, kind: Group, name: "system:serviceaccounts"}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: trawl-captured-constraints
rules:
  - {apiGroups: [security.openshift.io], resources: [securitycontextconstraints], resourceNames: [trawl-captured], verbs: [use]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: trawl-captured-constraints
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: trawl-captured-constraints}
subjects:
  - {kind: ServiceAccount, name: trawl-captured}
