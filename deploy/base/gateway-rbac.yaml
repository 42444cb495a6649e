apiVersion: v1
kind: ServiceAccount
metadata:
  name: trawl-gateway
automountServiceAccountToken: false
---
# Asking the API server who a token belongs to, and what that user may do. Both are cluster-wide by nature.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trawl-gateway-reviews
rules:
  - apiGroups: [authentication.k8s.io]
    resources: [tokenreviews]
    verbs: [create]
  - apiGroups: [authorization.k8s.io]
    resources: [subjectaccessreviews]
    verbs: [create]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: trawl-gateway-reviews
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: trawl-gateway-reviews
subjects:
  - kind: ServiceAccount
    name: trawl-gateway
---
# It reads the one job that is asked for, and only after the caller has been found to be allowed.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: trawl-gateway
rules:
  - apiGroups: [trawl.cloud]
    resources: [capturejobs]
    verbs: [get]
  # It deletes a ticket when it is used or has expired, and labels those beyond the limit of their user. It creates one only
  # as a dry run, to probe the admission policy.
  - apiGroups: [gateway.trawl.cloud]
    resources: [downloadtickets]
    verbs: [create, get, list, watch, patch, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: trawl-gateway
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: trawl-gateway
subjects:
  - kind: ServiceAccount
    name: trawl-gateway
