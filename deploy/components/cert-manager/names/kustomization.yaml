# Writes the namespace of an overlay into the names that contain it. A component is applied too early for that.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - replacements.yaml
