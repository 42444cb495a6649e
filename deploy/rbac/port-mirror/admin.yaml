# Reconfigures switches: every PortMirror that this role lets through is written to its device, and deleting one
# reverts the device. It opens neither captures nor policies, and not the Secret with the credential.
#   kubectl -n trawl-system create rolebinding dave-mirrors --role=port-mirror-admin --user=dave
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: port-mirror-admin
rules:
  - apiGroups: [trawl.cloud]
    resources: [networktaps]
    verbs: [get, list, watch]
  - apiGroups: [trawl.cloud]
    resources: [portmirrors]
    verbs: [get, list, watch, create, update, patch, delete]
