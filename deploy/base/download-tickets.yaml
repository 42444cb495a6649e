# How a user of the API server proves their identity to the gateway: docs/investigate/download.md. A ticket lasts a minute at most, so
# deleting this definition loses nothing.
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata:
  name: downloadtickets.gateway.trawl.cloud
spec:
  group: gateway.trawl.cloud
  scope: Namespaced
  names: {kind: DownloadTicket, listKind: DownloadTicketList, plural: downloadtickets, singular: downloadticket}
  versions:
    - name: v1alpha1
      served: true
      storage: true
      additionalPrinterColumns:
        - {name: Capture, type: string, jsonPath: .spec.captureJob}
        - {name: User, type: string, jsonPath: .spec.user.username}
        - {name: Age, type: date, jsonPath: .metadata.creationTimestamp}
      schema:
        openAPIV3Schema:
          description: Allows one request to the gateway. Its name is the SHA-256 of the bearer token that redeems it.
          type: object
          required: [spec]
          properties:
            metadata:
              type: object
              properties:
                name: {type: string, pattern: "^[0-9a-f]{64}$"}
            spec:
              type: object
              required: [user]
              x-kubernetes-validations:
                - {rule: self == oldSelf, message: a ticket cannot be changed}
                - {rule: "has(self.captureJob) != (has(self.search) && self.search)", message: a ticket is for one capture or for a search}
              properties:
                captureJob:
                  description: Name of the CaptureJob.
                  type: string
                  minLength: 1
                  maxLength: 253
                search:
                  description: Whether the request is a search for observations.
                  type: boolean
                expirationSeconds:
                  description: How long the ticket is valid after its creation.
                  type: integer
                  minimum: 1
                  maximum: 60
                  default: 60
                user:
                  description: >-
                    The creator, as in status.userInfo of a SelfSubjectReview, without the extra field
                    authentication.kubernetes.io/credential-id.
                  type: object
                  required: [username]
                  properties:
                    username: {type: string, minLength: 1}
                    uid: {type: string}
                    groups: {type: array, items: {type: string}}
                    extra:
                      type: object
                      additionalProperties: {type: array, items: {type: string}}
---
# The gateway believes the user in a ticket because of this policy, and accepts no ticket while the policy is not enforced.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: trawl-download-tickets
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [gateway.trawl.cloud]
        apiVersions: ["*"]
        resources: [downloadtickets]
        operations: [CREATE]
  variables:
    - {name: user, expression: dyn(object).spec.user}
    - {name: isSearch, expression: 'dyn(object).spec.?search.orValue(false)'}
    - {name: extra, expression: 'variables.user.?extra.orValue({})'}
    # The ID of the credential changes when a client renews its token between two requests.
    - name: extraKeys
      expression: 'request.userInfo.?extra.orValue({}).filter(k, k != "authentication.kubernetes.io/credential-id")'
  validations:
    # Groups and extra fields must be complete, because an authorizer may restrict a user by them. The gateway looks for
    # this message.
    - expression: >-
        variables.user.username == request.userInfo.username
        && variables.user.?uid.orValue("") == request.userInfo.?uid.orValue("")
        && size(variables.user.?groups.orValue([])) <= size(request.userInfo.?groups.orValue([]))
        && sets.equivalent(variables.user.?groups.orValue([]), request.userInfo.?groups.orValue([]))
        && size(variables.extra) == size(variables.extraKeys)
        && variables.extraKeys.all(k, k in variables.extra && variables.extra[k] == request.userInfo.extra[k])
      message: spec.user must be the user who creates the ticket
      reason: Forbidden
    # Keeps others from filling etcd. A person who may only read the job gets a ticket too, so that the gateway records the
    # denial in the audit ledger.
    - expression: >-
        variables.isSearch
        || authorizer.group("trawl.cloud").resource("capturejobs").subresource("download")
          .namespace(request.namespace).name(dyn(object).spec.captureJob).check("get").allowed()
        || !request.userInfo.username.startsWith("system:serviceaccount:")
          && authorizer.group("trawl.cloud").resource("capturejobs")
            .namespace(request.namespace).name(dyn(object).spec.captureJob).check("get").allowed()
      message: needs the verb get on capturejobs/download in this namespace
      reason: Forbidden
    # The same for a search, with the right to list the taps.
    - expression: >-
        !variables.isSearch
        || authorizer.group("trawl.cloud").resource("observations").namespace(request.namespace).check("list").allowed()
        || !request.userInfo.username.startsWith("system:serviceaccount:")
          && authorizer.group("trawl.cloud").resource("networktaps").namespace(request.namespace).check("list").allowed()
      message: needs the verb list on observations in this namespace
      reason: Forbidden
    - expression: size(dyn(object).metadata.?finalizers.orValue([])) == 0
      message: a ticket cannot have finalizers, because the gateway deletes it when it is used
      reason: Forbidden
    # The printed form covers every field, also managedFields. There is room for labels that other tools add.
    - expression: size(bytes("%s".format([dyn(object).metadata]))) <= 4096
      message: the metadata of a ticket cannot be larger than 4 KiB
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: trawl-download-tickets
spec:
  policyName: trawl-download-tickets
  validationActions: [Deny]
---
# Limits the tickets of each user. A policy cannot count, so the gateway labels the tickets beyond the limit. The API server
# evaluates this policy once for each stored ticket.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: trawl-unused-tickets
spec:
  # After an installation, the API server needs up to 30 s to find the kind of the parameters.
  failurePolicy: Ignore
  paramKind: {apiVersion: gateway.trawl.cloud/v1alpha1, kind: DownloadTicket}
  matchConstraints:
    resourceRules:
      - apiGroups: [gateway.trawl.cloud]
        apiVersions: ["*"]
        resources: [downloadtickets]
        operations: [CREATE]
  matchConditions:
    # The probes of the policy above are dry runs, and must get its answer.
    - name: same-user
      expression: '!request.dryRun && dyn(params).spec.user.username == request.userInfo.username'
  validations:
    - expression: '!("gateway.trawl.cloud/over-limit" in dyn(params).metadata.?labels.orValue({}))'
      message: you have too many unused tickets
      reason: Forbidden
    # The gateway deletes a ticket within two minutes. An older ticket means that no gateway is enforcing the limit.
    - expression: >-
        timestamp(dyn(object).metadata.creationTimestamp) - timestamp(dyn(params).metadata.creationTimestamp) < duration("3m")
      message: the gateway has not deleted your expired tickets
      reason: Forbidden
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: trawl-unused-tickets
spec:
  policyName: trawl-unused-tickets
  paramRef: {selector: {}, parameterNotFoundAction: Allow}
  validationActions: [Deny]
---
# What the holders of a site's own roles need to use the gateway. The roles in deploy/rbac include it. A ticket grants nothing
# by itself.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: trawl-download-tickets
rules:
  - apiGroups: [gateway.trawl.cloud]
    resources: [downloadtickets]
    verbs: [create]
  # The way to a gateway that is not exposed. It leads to the port that authenticates and authorizes each request itself.
  - apiGroups: [""]
    resources: [services/proxy]
    resourceNames: ["https:trawl-gateway:https"]
    verbs: [get]
