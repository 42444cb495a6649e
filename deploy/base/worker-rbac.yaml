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
  - {kind: ServiceAccount, name: trawl-worker}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: trawl-worker
rules:
  - {apiGroups: [trawl.cloud], resources: [networktaps], verbs: [list, watch]}
  # It writes the reports of the sensors of large taps; accounts-policy.yaml limits it to status.targets.
  - {apiGroups: [trawl.cloud], resources: [networktaps/status], verbs: [get, patch]}
  # Patch is for the annotations of drills; admission lets the worker change no spec.
  - {apiGroups: [trawl.cloud], resources: [capturepolicies], verbs: [list, watch, patch]}
  - {apiGroups: [trawl.cloud], resources: [capturepolicies/status], verbs: [patch]}
  - {apiGroups: [trawl.cloud], resources: [capturejobs], verbs: [get, list, watch, create]}
  - {apiGroups: [events.k8s.io], resources: [events], verbs: [create, patch]}
  # Leader election, and the heartbeat that the operator watches. A Lease has no name yet when it is created.
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [trawl-worker, trawl-worker-status], verbs: [get, update, patch]}
  - {apiGroups: [""], resources: [configmaps], resourceNames: [trawl-hubble-cursor, trawl-severe-alerts], verbs: [get, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: trawl-worker
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: trawl-worker}
subjects:
  - {kind: ServiceAccount, name: trawl-worker}
