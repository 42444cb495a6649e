# Keeps the engine's data beside the captures of the directory store, on the one sensor node. List this directory after its
# parent, and create the directory on the node:
#
#   install -d -o 65532 -g 65532 -m 0750 /var/lib/trawl/search
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - path: engine.yaml
  - patch: '{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: trawl-search}, $patch: delete}'
