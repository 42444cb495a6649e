# What the ServiceAccounts of Trawl may write, where RBAC cannot say it. The API server enforces this by itself, also while
# no operator runs.
#
# RBAC grants a status as a whole. Here each account gets the fields and conditions that it owns.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: trawl-status
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [trawl.cloud]
        apiVersions: ["*"]
        resources: [capturejobs/status, capturepolicies/status, networktaps/status, portmirrors/status]
        operations: [UPDATE]
  matchConditions:
    - name: accounts-of-trawl
      expression: >-
        request.userInfo.username.matches("^system:serviceaccount:" + request.namespace
          + ":trawl-(operator|gateway|worker|mirror|captured|capture-.+|tap-.+)$")
  variables:
    - {name: account, expression: 'request.userInfo.username.split(":")[3]'}
    - {name: before, expression: 'dyn(oldObject).?status.orValue({})'}
    - {name: after, expression: 'dyn(object).?status.orValue({})'}
    # The names of the fields and the types of the conditions that are added, changed or removed.
    - name: changed
      expression: >-
        (variables.before.map(k, k) + variables.after.map(k, k)).filter(k, k != "conditions"
          && !(k in variables.before && k in variables.after && variables.before[k] == variables.after[k]))
        + (variables.before.?conditions.orValue([]) + variables.after.?conditions.orValue([])).filter(c,
          !(c in variables.before.?conditions.orValue([]) && c in variables.after.?conditions.orValue([]))).map(c, c.type)
    - name: ofReporter
      expression: '["resolvedInterface", "startedAt", "captureEndedAt", "runnerResult", "FilterValid", "CaptureStarted"]'
    - {name: targetsBefore, expression: 'variables.before.?targets.orValue([])'}
    - {name: targetsAfter, expression: 'variables.after.?targets.orValue([])'}
    - {name: nodes, expression: 'request.userInfo.?extra[?"authentication.kubernetes.io/node-name"].orValue([])'}
  validations:
    - expression: >-
        request.kind.kind != "CaptureJob"
        || variables.account == "trawl-operator" && !variables.changed.exists(k, k in variables.ofReporter)
        || variables.account == "trawl-capture-" + oldObject.metadata.uid && variables.changed.all(k, k in variables.ofReporter)
          && !(variables.before.?phase.orValue("") in ["Completed", "Failed", "Expired"])
      message: "the reporter of a running capture writes what its runner reports, and the operator the rest of the status"
      reason: Forbidden
    # Whole lists are compared: a search for each of 1,024 targets takes the API server seconds.
    - expression: >-
        request.kind.kind != "NetworkTap"
        || variables.account == "trawl-operator"
          && (variables.targetsAfter == variables.targetsBefore || variables.targetsAfter.all(t, t in variables.targetsBefore))
        || variables.account == "trawl-worker" && variables.changed.all(k, k == "targets")
        || variables.account == "trawl-tap-" + oldObject.metadata.uid && variables.changed.all(k, k == "targets")
          && variables.targetsAfter.filter(t, !(t.nodeName in variables.nodes))
            == variables.targetsBefore.filter(t, !(t.nodeName in variables.nodes))
      message: "a sensor writes the target of its own node, the worker only targets, and the operator the rest of the status"
      reason: Forbidden
    - expression: >-
        request.kind.kind != "CapturePolicy"
        || variables.account == "trawl-worker"
        || variables.account == "trawl-operator" && variables.changed.all(k, k in ["phase", "SourceConnected", "Ready"])
      message: "the worker writes the status; the operator only phase, SourceConnected and Ready"
      reason: Forbidden
    - expression: request.kind.kind != "PortMirror" || variables.account == "trawl-mirror"
      message: "only trawl-mirror writes the status"
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: trawl-status
spec:
  policyName: trawl-status
  validationActions: [Deny]
  matchResources:
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: trawl-system}
---
# The operator makes objects whose names are not known beforehand, so RBAC grants it whole kinds. Here it gets its own, and
# so can change neither the configuration nor the keys that it trusts, and cannot run a pod as another program.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: trawl-operator-objects
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: ["", apps, batch, rbac.authorization.k8s.io]
        apiVersions: [v1]
        resources: [configmaps, serviceaccounts, deployments, daemonsets, jobs, roles, rolebindings]
        operations: [CREATE, UPDATE, DELETE]
      # Kubernetes would fill a Secret of another type than Opaque with the token of any ServiceAccount.
      - {apiGroups: [""], apiVersions: [v1], resources: [secrets], operations: [CREATE]}
      - {apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [UPDATE]}
  matchConditions:
    # Also the accounts that it makes, to which it can give its own rights.
    - name: operator-and-its-accounts
      expression: >-
        request.userInfo.username.matches("^system:serviceaccount:" + request.namespace + ":trawl-(operator|capture-.+|tap-.+)$")
  variables:
    - {name: target, expression: 'object == null ? dyn(oldObject) : dyn(object)'}
    - {name: name, expression: variables.target.metadata.name}
    # The one entry of these ConfigMaps that the operator fills. `public-keys` counts only with `signing.generate`.
    - {name: ownEntry, expression: '{"trawl-config": "public-keys", "trawl-gateway": "issued-ca.crt"}'}
    - {name: before, expression: 'dyn(oldObject).?data.orValue({})'}
    - {name: after, expression: 'dyn(object).?data.orValue({})'}
    - {name: annotationsBefore, expression: 'dyn(oldObject).metadata.?annotations.orValue({})'}
    - {name: annotationsAfter, expression: 'dyn(object).metadata.?annotations.orValue({})'}
  validations:
    # An operator of 0.4.0 writes trawl-defaults, and runs under this policy during an upgrade.
    - expression: >-
        request.kind.kind == "Pod" ? variables.name.startsWith("trawl-captured-") && dyn(object).spec == dyn(oldObject).spec
          && dyn(object).metadata.?labels.orValue({}) == dyn(oldObject).metadata.?labels.orValue({})
          && dyn(object).metadata.?finalizers.orValue([]) == dyn(oldObject).metadata.?finalizers.orValue([])
          && dyn(object).metadata.?ownerReferences.orValue([]) == dyn(oldObject).metadata.?ownerReferences.orValue([])
          && (variables.annotationsBefore.map(k, k) + variables.annotationsAfter.map(k, k)).all(k,
            k == "trawl.cloud/archive-key-generated-at" || k in variables.annotationsBefore && k in variables.annotationsAfter
              && variables.annotationsBefore[k] == variables.annotationsAfter[k])
        : request.kind.kind == "Secret" ? variables.target.type == "Opaque" : variables.name.matches("^trawl-(capture|tap)-")
        || request.kind.kind == "ConfigMap" && variables.name in ["trawl-audit-replay", "trawl-clock", "trawl-defaults", "trawl-notification-queue", "trawl-notification-state", "trawl-search", "trawl-severe-alerts", "trawl-store-node", "trawl-webhook-proofs", "trawl-worker"]
        || request.kind.kind == "ConfigMap" && request.operation == "UPDATE" && variables.name in variables.ownEntry
          && (variables.before.map(k, k) + variables.after.map(k, k)).all(k, k == variables.ownEntry[variables.name]
            || k in variables.before && k in variables.after && variables.before[k] == variables.after[k])
          && has(dyn(object).binaryData) == has(dyn(oldObject).binaryData) && has(dyn(object).immutable) == has(dyn(oldObject).immutable)
          && has(object.metadata.ownerReferences) == has(oldObject.metadata.ownerReferences)
      message: "the operator may change only the objects of captures and taps, and its own ConfigMaps and Secrets"
      reason: Forbidden
    - expression: >-
        object == null || variables.target.?spec.?template.?spec.?serviceAccountName.orValue(variables.name) == variables.name
          && variables.target.?subjects.orValue([]).all(s, s.kind == "ServiceAccount" && s.name == variables.name
            && s.?namespace.orValue(request.namespace) == request.namespace)
      message: "pods and RoleBindings of a capture or a tap must name its own ServiceAccount"
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: trawl-operator-objects
spec:
  policyName: trawl-operator-objects
  validationActions: [Deny]
  matchResources:
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: trawl-system}
