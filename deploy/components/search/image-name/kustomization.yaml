# Gives the engine's image its fully qualified name, which CRI-O demands. List this directory under `transformers:`. It then runs
# after your overlay's `images:`, whose entries still find the engine by its short name.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - transformer.yaml
