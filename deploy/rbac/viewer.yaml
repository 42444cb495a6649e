# A viewer sees what is watched and which policies exist. Capture jobs are left out on purpose: their filters
# and triggers name hosts and people.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: trawl-viewer
rules:
  - apiGroups: [trawl.cloud]
    resources: [networktaps, capturepolicies]
    verbs: [get, list, watch]
  # The public keys that manifests are signed with, so that a recipient of a capture can verify it.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [trawl-config]
    verbs: [get]
  # Whether notifications are delivered, for `trawlctl doctor`.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [trawl-notification-state]
    verbs: [get]
  # The way to the gateway, which refuses the searches of this role and records them in the audit ledger.
  - apiGroups: [gateway.trawl.cloud]
    resources: [downloadtickets]
    verbs: [create]
  - apiGroups: [""]
    resources: [services/proxy]
    resourceNames: ["https:trawl-gateway:https"]
    verbs: [get]
