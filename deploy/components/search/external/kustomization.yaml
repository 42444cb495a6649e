# Connects worker and gateway to a VictoriaLogs of your own, 1.50 or newer. List this directory under `components:` in your
# overlay in place of its parent, and enter your engine in settings.yaml. Its credentials and its CA go into the Secret
# trawl-search: docs/install/search-engine.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
components:
  - ../clients
patches:
  - path: settings.yaml
