# Names pods in the records and captures of node taps. It lets the worker read the pods of all namespaces. List this
# directory under `components:` in your overlay: docs/detect/hubble.md#pod-names.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - rbac.yaml
  - network.yaml
patches:
  - target: {kind: Deployment, name: trawl-worker}
    patch: |
      kind: Deployment
      metadata: {name: trawl-worker}
      spec: {template: {spec: {containers: [{name: worker, env: [{name: TRAWL_POD_NAMES, value: "true"}]}]}}}
  - target: {kind: Deployment, name: trawl-operator}
    patch: |
      kind: Deployment
      metadata: {name: trawl-operator}
      spec: {template: {spec: {containers: [{name: operator, env: [{name: TRAWL_POD_NAMES, value: "true"}]}]}}}
  - target: {kind: DaemonSet, name: trawl-captured}
    patch: |
      kind: DaemonSet
      metadata: {name: trawl-captured}
      spec: {template: {spec: {containers: [{name: captured, env: [{name: TRAWL_POD_NAMES, value: "true"}]}]}}}
