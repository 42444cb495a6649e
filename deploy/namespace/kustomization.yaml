# The namespace. It is not part of the overlays, nor are the definitions in crds/: `kubectl delete -k`, and a tool that prunes,
# would delete the records of all captures with either.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - namespace.yaml
