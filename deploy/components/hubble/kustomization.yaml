# Connects the worker to Hubble Relay, for policies of type HubbleDrop. List this directory under `components:` in your
# overlay, and create the Secret trawl-hubble-tls: docs/detect/hubble.md. Addresses and labels are those of Cilium's chart.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - cursor.yaml
  - network.yaml
patches:
  - path: worker.yaml
