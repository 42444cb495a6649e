# Connects worker and gateway to a search engine. The parent directory and ../external include it; do not list it yourself.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - network.yaml
patches:
  - {path: gateway.yaml, target: {kind: Deployment, name: trawl-gateway}}
  - {path: worker.yaml, target: {kind: Deployment, name: trawl-worker}}
