# What a pod in this namespace may be, far below what Pod Security's `privileged` level would let through: everything
# that `restricted` asks for, and no more of the host than Trawl's own directories. There are two exceptions. captured,
# known by its ServiceAccount, may use the node's network, run as root, and hold its four capabilities. The containers
# `suricata` and `zeek` in the pod of a tap may run as root with NET_RAW for a veth feed, as long as they mount only their
# own volumes and share no process namespace. Only captured may use the Secret of the archive key.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: trawl-pods
spec:
  failurePolicy: Fail
  matchConstraints:
    resourceRules:
      - apiGroups: [""]
        apiVersions: [v1]
        resources: [pods, pods/ephemeralcontainers]
        operations: [CREATE, UPDATE]
  variables:
    - name: captured
      expression: object.spec.?serviceAccountName.orValue("") == "trawl-captured"
    - name: containers
      expression: >-
        object.spec.containers + object.spec.?initContainers.orValue([]) + object.spec.?ephemeralContainers.orValue([])
    - name: analyzers
      expression: >-
        object.spec.?serviceAccountName.orValue("").startsWith("trawl-tap-")
          && !object.spec.?shareProcessNamespace.orValue(false)
        ? object.spec.containers.filter(c, c.name in ["suricata", "zeek"] && c.?volumeMounts.orValue([]).all(m,
            (m.name.startsWith(c.name + "-") || m.name == "programs" && m.?readOnly.orValue(false))
            && object.spec.volumes.exists(v, v.name == m.name && has(v.emptyDir)))).map(c, c.name)
        : []
    - name: capabilities
      expression: 'variables.captured ? ["NET_RAW", "NET_ADMIN", "BPF", "IPC_LOCK"] : []'
    - name: archiveKeys
      expression: '["trawl-archive-key"]'
  validations:
    - expression: >-
        !object.spec.?hostPID.orValue(false) && !object.spec.?hostIPC.orValue(false)
          && (variables.captured || !object.spec.?hostNetwork.orValue(false))
      message: "hostNetwork, hostPID and hostIPC are not allowed here: only captured uses the node's network"
    - expression: >-
        object.spec.?volumes.orValue([]).all(v, !has(v.hostPath) || v.hostPath.path.matches("^/(run|var/lib|var/mnt)/trawl([-/][-a-z0-9/]*)?$"))
      message: "hostPath is allowed below /run/trawl, /var/lib/trawl and /var/mnt/trawl only"
    - expression: >-
        variables.containers.all(c, c.?securityContext.allowPrivilegeEscalation.orValue(true) == false
          && c.?securityContext.readOnlyRootFilesystem.orValue(false)
          && !c.?securityContext.privileged.orValue(false))
      message: "every container must set allowPrivilegeEscalation: false and readOnlyRootFilesystem: true"
    - expression: >-
        variables.containers.all(c, "ALL" in c.?securityContext.capabilities.drop.orValue([])
          && c.?securityContext.capabilities.add.orValue([]).all(x,
            x in variables.capabilities || x == "NET_RAW" && c.name in variables.analyzers))
      message: "every container must drop ALL capabilities; only captured and the analyzers of a tap add some back"
    - expression: >-
        variables.captured || variables.containers.all(c, c.name in variables.analyzers ||
          c.?securityContext.runAsNonRoot.orValue(object.spec.?securityContext.runAsNonRoot.orValue(false))
          && c.?securityContext.runAsUser.orValue(1) != 0)
      message: "runAsNonRoot: true is required"
    - expression: >-
        object.spec.?securityContext.seccompProfile.type.orValue("Unconfined") != "Unconfined"
          && variables.containers.all(c, c.?securityContext.seccompProfile.type.orValue("") != "Unconfined")
      message: "a seccomp profile is required: RuntimeDefault or Localhost"
    - expression: >-
        variables.captured || !object.spec.?volumes.orValue([]).exists(v,
            v.?secret.?secretName.orValue("") in variables.archiveKeys
            || v.?projected.?sources.orValue([]).exists(s, s.?secret.?name.orValue("") in variables.archiveKeys))
          && !variables.containers.exists(c,
            c.?env.orValue([]).exists(e, e.?valueFrom.?secretKeyRef.?name.orValue("") in variables.archiveKeys)
            || c.?envFrom.orValue([]).exists(e, e.?secretRef.?name.orValue("") in variables.archiveKeys))
      message: "only captured may use the Secret of the archive key"
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: trawl-pods
spec:
  policyName: trawl-pods
  validationActions: [Deny]
  matchResources:
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: trawl-system}
