# Lets OpenShift admit the pods of Trawl. List this directory and ../selinux under `components:` in your overlay:
# docs/install/platforms.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - constraints.yaml
  - rbac.yaml
