# Leaves the certificate of the webhooks to cert-manager, with its CA injector, in place of the operator's own. List
# this directory under `components:` in your overlay.
#
# The authority lives for years and signs every certificate, so that a renewal needs no new bundle and no request is
# refused meanwhile.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - certificates.yaml
patches:
  - target: {kind: ValidatingWebhookConfiguration, name: trawl-cloud}
    path: inject.yaml
  - target: {kind: MutatingWebhookConfiguration, name: trawl-cloud}
    path: inject.yaml
  - target: {kind: Deployment, name: trawl-operator}
    patch: |
      - op: add
        path: /spec/template/spec/containers/0/args/-
        value: --webhook-tls-dir=/webhook-tls
      - op: add
        path: /spec/template/spec/containers/0/volumeMounts/-
        value: {name: webhook-tls, mountPath: /webhook-tls, readOnly: true}
      - op: add
        path: /spec/template/spec/volumes/-
        value: {name: webhook-tls, secret: {secretName: trawl-webhook-serving, defaultMode: 0440}}
  # What only the operator's own certificate needs.
  - patch: |
      {apiVersion: v1, kind: Secret, metadata: {name: trawl-webhook-tls}, $patch: delete}
