# With ../../search/node-directory, the search engine mounts a directory of the node too. It gets the SELinux type of
# captured. List this directory after that one and after its parent.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
replacements:
  - source: {kind: DaemonSet, name: trawl-captured, fieldPath: spec.template.spec.securityContext.seLinuxOptions.type}
    targets:
      - select: {kind: Deployment, name: trawl-search}
        fieldPaths: [spec.template.spec.securityContext.seLinuxOptions.type]
        options: {create: true}
