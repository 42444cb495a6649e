# Gives operator and gateway a ServiceAccount token that they exchange for a temporary credential of the store. List this
# directory under `components:` in your overlay: docs/install/stores.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {kind: Deployment, name: trawl-(operator|gateway)}
    patch: |
      - op: add
        path: /spec/template/spec/containers/0/volumeMounts/-
        value: {name: web-identity, mountPath: /var/run/secrets/trawl.cloud/web-identity, readOnly: true}
      - op: add
        path: /spec/template/spec/volumes/-
        value:
          name: web-identity
          projected:
            defaultMode: 0440
            sources: [{serviceAccountToken: {path: token, audience: sts.amazonaws.com, expirationSeconds: 3600}}]
