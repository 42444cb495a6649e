# The base, with the audit ledger in a directory of the node. As a patch of the overlay, this would apply after the
# components, and audit-volume could not replace the directory.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../../../base
patches:
  - patch: |
      apiVersion: apps/v1
      kind: Deployment
      metadata:
        name: trawl-operator
      spec:
        template:
          spec:
            containers:
              - name: operator
                volumeMounts:
                  - {name: audit, mountPath: /var/lib/trawl/audit}
            volumes:
              - name: audit
                hostPath: {path: /var/lib/trawl/audit, type: Directory}
