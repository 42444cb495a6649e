# trawl-mirror, which configures switches. List this directory under `components:` in your overlay, name its image there,
# and the Secrets of your switches in devices.yaml: docs/detect/port-mirror.md.
#
# Delete all PortMirrors before you remove it. Nothing else reverts their switches.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - devices.yaml
  - mirror.yaml
  - network.yaml
  - rbac.yaml
patches:
  - path: providers.yaml
