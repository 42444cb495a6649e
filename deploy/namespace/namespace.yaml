apiVersion: v1
kind: Namespace
metadata:
  name: trawl-system
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    # The level that is enforced must be `privileged`: captured uses the node's network, and the pods of taps and captures
    # mount the host directory that holds its socket; `baseline` refuses both, and knows no exception for one pod. What
    # holds in its place is base/pods-policy.yaml, which asks of every pod what `restricted` would, and grants captured by
    # name what it needs. Beyond that, who may create pods here: of the identities of Trawl only the operator.
    pod-security.kubernetes.io/enforce: privileged
    pod-security.kubernetes.io/enforce-version: latest
    # Every pod that is less than `restricted` leaves a mark in the API server's own audit log: those of captured, taps and
    # captures, for the mount. Whatever else appears there should not be here.
    pod-security.kubernetes.io/audit: restricted
    pod-security.kubernetes.io/audit-version: latest
    # No `warn`: every `kubectl apply` of these manifests would print warnings.
