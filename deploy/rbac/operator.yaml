# A person who operates the sensor: says where to watch and which policies are armed, and may do all that an analyst
# does. (The Role called trawl-operator is the program's own.)
#   kubectl -n trawl-system create rolebinding bob-operator --role=trawl-user-operator --user=bob
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: trawl-user-operator
rules:
  - apiGroups: [trawl.cloud]
    resources: [networktaps, capturepolicies]
    verbs: [get, list, watch, create, update, patch, delete]
  - apiGroups: [trawl.cloud]
    resources: [capturejobs]
    verbs: [create, get, list, watch]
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
