# Lets the programs reach the API server by Cilium's entity, which needs no addresses. Policies add up: remove trawl-api-server
# from network.yaml of your overlay, or its ports stay open on every address. See docs/install/network.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - network.yaml
