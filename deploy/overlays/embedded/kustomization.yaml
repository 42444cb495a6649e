# The installation of an appliance with its own control plane. nixos-modules/install.sh fills ../directory at every boot, and
# renders this.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: trawl-system
resources:
  - ../../../crds
  - ../../namespace
  - ../directory
components:
  - ../../components/port-mirror
  - ../../rbac/port-mirror
patches:
  - patch: |
      apiVersion: v1
      kind: Service
      metadata: {name: trawl-gateway}
      spec:
        type: NodePort
        # The gateway limits requests by their source, which is otherwise the node for all clients.
        externalTrafficPolicy: Local
        ports: [{port: 443, nodePort: 30443}]
  # They read trawl.yaml when they start.
  - target: {kind: Deployment, name: trawl-(operator|gateway)}
    patch: '[{"op": "add", "path": "/spec/template/metadata/annotations", "value": {"trawl.cloud/configuration": "CONFIGURATION_HASH"}}]'
  # k3s deletes what has left its file, as after a rollback, and with these all objects in them.
  - target: {kind: CustomResourceDefinition|Namespace}
    patch: '{apiVersion: v1, kind: Any, metadata: {name: any, labels: {objectset.rio.cattle.io/prune: "false"}}}'
