# Where else kustomize must write the namespace of an overlay.
namespace:
  - kind: ValidatingAdmissionPolicyBinding
    path: spec/matchResources/namespaceSelector/matchLabels/kubernetes.io\/metadata.name
  - {kind: MutatingWebhookConfiguration, path: webhooks/clientConfig/service/namespace}
  - {kind: ValidatingWebhookConfiguration, path: webhooks/clientConfig/service/namespace}
