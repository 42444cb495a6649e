# An analyst may search observations, ask for captures, follow them and download them, but can neither change a tap or a
# policy nor delete evidence. Bind it in this namespace only:
#   kubectl -n trawl-system create rolebinding alice-analyst --role=trawl-analyst --user=alice
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: trawl-analyst
rules:
  - apiGroups: [trawl.cloud]
    resources: [networktaps, capturepolicies]
    verbs: [get, list, watch]
  - apiGroups: [trawl.cloud]
    resources: [capturejobs]
    verbs: [create, get, list, watch]
  # No object stands behind this subresource: the gateway asks the API server whether the caller may `get` it.
  # Seeing a job and holding its packets are two different permissions.
  - apiGroups: [trawl.cloud]
    resources: [capturejobs/download]
    verbs: [get]
  # Nor does one stand behind this resource: the gateway asks for it before a search.
  - apiGroups: [trawl.cloud]
    resources: [observations]
    verbs: [list]
  # The gateway asks for it before a hunt with rules, which can reveal the payload of any stored flow.
  - apiGroups: [trawl.cloud]
    resources: [hunts]
    verbs: [create]
  # Where the gateway is, which authority signed its certificate, and whose signature a manifest must have, for
  # `trawlctl capture download`.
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
