{{- /*
The chart of 0.2.0 has the Secret of the signing key, without data. On the way back to it, a forced upgrade would empty the Secret, and so
would a plain rollback of Helm 4 with client-side apply. Helm deletes this policy only after it has updated all other objects.
*/}}
{{- if include "trawl.generatesKey" . }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: trawl-generated-key
  labels: {app.kubernetes.io/part-of: trawl}
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - {apiGroups: [""], apiVersions: [v1], resources: [secrets], resourceNames: [trawl-generated-key], operations: [UPDATE]}
  validations:
    - expression: has(object.data) || !has(oldObject.data) || !request.options.?fieldManager.orValue("").contains("helm")
      message: "this would erase the signing key; to return to 0.2.0, run helm upgrade with its chart and without force"
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: trawl-generated-key
  labels: {app.kubernetes.io/part-of: trawl}
spec:
  policyName: trawl-generated-key
  validationActions: [Deny]
  matchResources:
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: {{ include "trawl.namespace" . | toJson }}}
{{- end }}
