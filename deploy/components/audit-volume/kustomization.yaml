# Keeps the audit ledger on a PersistentVolume. List this directory under `components:` in
# your overlay. A record takes less than a kilobyte.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - claim.yaml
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
                hostPath: null
                persistentVolumeClaim: {claimName: trawl-audit}
