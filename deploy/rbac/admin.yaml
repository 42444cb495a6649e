# An admin may do all that an operator does, and administer evidence: change how long a capture is kept, restore captures,
# and delete one before its time. Deleting a CaptureJob deletes its packets for good, so give this role to few,
# and for the time of one task where you can.
#   kubectl -n trawl-system create rolebinding carol-admin --role=trawl-admin --user=carol
#
# Update on capturejobs changes nothing but spec.retention: every other field is immutable. Admission asks for more than
# this role there: the caller must belong to the group of retention administrators, trawl:retention-administrators
# unless the configuration names another. That group comes from your identity provider or from the client
# certificate (`O=`); a RoleBinding cannot grant it.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: trawl-admin
rules:
  - apiGroups: [trawl.cloud]
    resources: [networktaps, capturepolicies]
    verbs: [get, list, watch, create, update, patch, delete]
  - apiGroups: [trawl.cloud]
    resources: [capturejobs]
    verbs: [create, get, list, watch, update, patch, delete]
  - apiGroups: [trawl.cloud]
    resources: [capturejobs/download]
    verbs: [get]
  - apiGroups: [trawl.cloud]
    resources: [observations]
    verbs: [list]
  # The gateway asks for it before a hunt with rules, which can reveal the payload of any stored flow.
  - apiGroups: [trawl.cloud]
    resources: [hunts]
    verbs: [create]
  # Admission asks for it when a CaptureJob is restored: such a job adopts a stored capture, with any requester.
  # The gateway asks for it before it sends a file that has failed its verification.
  - apiGroups: [trawl.cloud]
    resources: [capturejobs/adopt]
    verbs: [create]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [trawl-gateway, trawl-config]
    verbs: [get]
  # Whether notifications are delivered, for `trawlctl doctor`.
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [trawl-notification-state]
    verbs: [get]
  # The way to the gateway: a ticket proves who asks, and the API server passes the request on.
  - apiGroups: [gateway.trawl.cloud]
    resources: [downloadtickets]
    verbs: [create]
  - apiGroups: [""]
    resources: [services/proxy]
    resourceNames: ["https:trawl-gateway:https"]
    verbs: [get, create]
