# For nodes that enforce SELinux. List this directory under `components:` in your overlay, with the directory store also
# its subdirectory, and set `pods: {seLinuxType: spc_t}` in trawl.yaml: docs/install/platforms.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {kind: DaemonSet, name: trawl-captured}
    patch: |
      - {op: add, path: /spec/template/spec/securityContext/seLinuxOptions, value: {type: spc_t}}
