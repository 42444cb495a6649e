# Everything that is the same in every installation. An overlay adds what is not: the configuration file,
# the credentials, the gateway's certificate and the digests of the images.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: trawl-system # replaced by that of the overlay
configurations:
  - namespace-fields.yaml
resources:
  - accounts-policy.yaml
  - audit-service.yaml
  - operator-rbac.yaml
  - operator.yaml
  - gateway-rbac.yaml
  - gateway.yaml
  - gateway-service.yaml
  - captured.yaml
  - disruption.yaml
  - download-tickets.yaml
  - network.yaml
  - pods-policy.yaml
  - webhook-service.yaml
  - webhooks.yaml
  - worker-rbac.yaml
  - worker.yaml
labels:
  - pairs:
      app.kubernetes.io/part-of: trawl
