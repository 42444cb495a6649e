apiVersion: v1
kind: ServiceAccount
metadata:
  name: trawl-mirror
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: trawl-mirror
rules:
  # Patch is for the finalizer.
  - {apiGroups: [trawl.cloud], resources: [portmirrors], verbs: [get, list, watch, patch]}
  - {apiGroups: [trawl.cloud], resources: [portmirrors/status], verbs: [patch]}
  # Which switches to sample, when to publish their counters, and where.
  - {apiGroups: [trawl.cloud], resources: [networktaps, capturejobs], verbs: [list, watch]}
  - {apiGroups: [""], resources: [configmaps], resourceNames: [trawl-mirror-counters], verbs: [patch]}
  - {apiGroups: [events.k8s.io], resources: [events], verbs: [create, patch]}
  # A Lease has no name yet when it is created.
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [trawl-mirror], verbs: [get, update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: trawl-mirror
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: trawl-mirror}
subjects:
  - {kind: ServiceAccount, name: trawl-mirror}
