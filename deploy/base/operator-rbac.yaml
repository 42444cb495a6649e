apiVersion: v1
kind: ServiceAccount
metadata:
  name: trawl-operator
automountServiceAccountToken: false
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: trawl-operator
rules:
  # The resources it reconciles. Update and patch are for the finalizer; it never writes a spec.
  - apiGroups: [trawl.cloud]
    resources: [networktaps, capturejobs]
    verbs: [get, list, watch, update, patch]
  # For retention.deleteExpiredJobs. The webhook writes each deletion to the ledger, and refuses one under a legal hold.
  - apiGroups: [trawl.cloud]
    resources: [capturejobs]
    verbs: [delete]
  # `get` and `patch` are also what it grants to the reporter of one job and the sensor of one tap: a Role can
  # be created only by a user who has the permissions that it grants.
  - apiGroups: [trawl.cloud]
    resources: [networktaps/status, capturejobs/status]
    verbs: [get, update, patch]
  # It tells sensors which policies are armed, and reports a worker that is silent.
  - apiGroups: [trawl.cloud]
    resources: [capturepolicies]
    verbs: [list, watch]
  - apiGroups: [trawl.cloud]
    resources: [capturepolicies/status]
    verbs: [patch]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [trawl-worker-status]
    verbs: [get]
  # Needed to set an owner reference that blocks deletion where the API server checks that.
  - apiGroups: [trawl.cloud]
    resources: [networktaps/finalizers, capturejobs/finalizers]
    verbs: [update]
  # What one capture or one tap is made of. accounts-policy.yaml limits the writes to objects of such names.
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [get, list, watch, create, update, patch, delete]
  - apiGroups: [apps]
    resources: [deployments, daemonsets]
    verbs: [get, list, watch, create, update, patch, delete]
  - apiGroups: [""]
    resources: [serviceaccounts, configmaps]
    verbs: [get, list, watch, create, update, patch, delete]
  - apiGroups: [rbac.authorization.k8s.io]
    resources: [roles, rolebindings]
    verbs: [get, list, watch, create, update, patch, delete]
  # Why a pod does not start, and whether it is gone.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch]
  # For the one annotation that makes a kubelet hand a new archive key to its capture daemon at once. accounts-policy.yaml
  # refuses every other change.
  - apiGroups: [""]
    resources: [pods]
    verbs: [patch]
  - apiGroups: ["", events.k8s.io]
    resources: [events]
    verbs: [create, patch]
  # Which of several replicas works. A Lease has no name yet when it is created.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [trawl-operator]
    verbs: [get, update]
  # The certificates of the webhooks, the audit sink, its callers and the worker, which it makes itself. Their Secrets are
  # there already, empty. The last three exist only where it makes the gateway's certificate, or with the search engine.
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [trawl-webhook-tls, trawl-audit-tls, trawl-audit-client-gateway, trawl-audit-client-mirror, trawl-worker-tls,
      trawl-gateway-issued-tls, trawl-search, trawl-search-tls]
    verbs: [get, list, watch, update]
  # The Secrets of the signing key and the archive key are in no manifest, where a forced upgrade would empty them.
  - apiGroups: [""]
    resources: [secrets]
    resourceNames: [trawl-generated-key, trawl-archive-key]
    verbs: [get, list, watch, create, update, patch]
  # Whether its own namespace is being deleted: stored captures are kept then.
  - apiGroups: [""]
    resources: [namespaces]
    verbs: [get]
  # The worker's address, which it passes on to the sensors, and the search engine's, for its certificate.
  - apiGroups: [""]
    resources: [services]
    resourceNames: [trawl-worker, trawl-search]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: trawl-operator
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: trawl-operator
subjects:
  - kind: ServiceAccount
    name: trawl-operator
---
# Outside its namespace the operator sees the nodes, which a tap selects by their labels, and what is at the end.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trawl-operator-nodes
rules:
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: trawl-operator-nodes
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: trawl-operator-nodes
subjects:
  - kind: ServiceAccount
    name: trawl-operator
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trawl-operator-checks
rules:
  # Whether a user may place a legal hold, or restore a capture.
  - apiGroups: [authorization.k8s.io]
    resources: [subjectaccessreviews]
    verbs: [create]
  # Whether the definition is being deleted: stored captures are kept then.
  - apiGroups: [apiextensions.k8s.io]
    resources: [customresourcedefinitions]
    resourceNames: [capturejobs.trawl.cloud]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: trawl-operator-checks
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: trawl-operator-checks
subjects:
  - kind: ServiceAccount
    name: trawl-operator
---
# The authority of the webhooks' certificate, written into Trawl's own webhook configurations and no others.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: trawl-operator-webhooks
rules:
  - apiGroups: [admissionregistration.k8s.io]
    resources: [mutatingwebhookconfigurations, validatingwebhookconfigurations]
    resourceNames: [trawl-cloud]
    verbs: [get, list, watch, patch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: trawl-operator-webhooks
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: trawl-operator-webhooks
subjects:
  - kind: ServiceAccount
    name: trawl-operator
