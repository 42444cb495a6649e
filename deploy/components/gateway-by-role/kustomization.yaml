# Lets only the holders of a role create tickets and reach the gateway through the API server. Without this component, all
# authenticated users may. Before you add it to an installation with roles of your own, read docs/investigate/download.md#permissions.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {kind: RoleBinding, name: trawl-download-tickets}
    patch: |
      $patch: delete
      apiVersion: rbac.authorization.k8s.io/v1
      kind: RoleBinding
      metadata: {name: trawl-download-tickets}
