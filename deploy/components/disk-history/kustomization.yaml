# Keeps the packets of every tap on the disk of its node, so that captures can begin minutes or hours in the past. This
# stores all packets with their payloads. List this directory under `components:` in your overlay, and set the size in
# captured.yaml: docs/investigate/history.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: captured.yaml
