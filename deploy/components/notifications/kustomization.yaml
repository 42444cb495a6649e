# Lets the operator reach the receivers of notifications: docs/detect/notifications.md. List this directory under `components:` in
# your overlay, and patch the policy with the addresses of your receivers.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - network.yaml
