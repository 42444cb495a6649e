# With the directory store, operator and gateway mount a directory of the node too. They get the SELinux type of captured.
# List this directory after its parent.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
replacements:
  - source: {kind: DaemonSet, name: trawl-captured, fieldPath: spec.template.spec.securityContext.seLinuxOptions.type}
    targets:
      - select: {kind: Deployment, name: trawl-operator}
        fieldPaths: [spec.template.spec.securityContext.seLinuxOptions.type]
        options: {create: true}
      - select: {kind: Deployment, name: trawl-gateway}
        fieldPaths: [spec.template.spec.securityContext.seLinuxOptions.type]
        options: {create: true}
