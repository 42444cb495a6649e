# Places and lifts legal holds, which keep a capture beyond its retention and protect it from deletion. No other role
# lifts one, not even trawl-admin. It opens no packets.
#   kubectl -n trawl-system create rolebinding erin-holds --role=trawl-legal-hold --user=erin
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: trawl-legal-hold
rules:
  - apiGroups: [trawl.cloud]
    resources: [capturejobs]
    verbs: [get, list, watch, update, patch]
  # No object stands behind this subresource: admission asks the API server whether the caller may `update` it.
  - apiGroups: [trawl.cloud]
    resources: [capturejobs/legalhold]
    verbs: [update]
  # The way to the gateway, which refuses this role and records the attempt in the audit ledger.
  - apiGroups: [gateway.trawl.cloud]
    resources: [downloadtickets]
    verbs: [create]
  - apiGroups: [""]
    resources: [services/proxy]
    resourceNames: ["https:trawl-gateway:https"]
    verbs: [get]
