# The pods name their own users, because the files and the socket on a node belong to 65532: analyzers run as 65533, or as
# root with NET_RAW for a veth feed. The policy `trawl-pods` narrows users, host paths and seccomp profiles, which constraints
# cannot do for single containers or paths.
apiVersion: security.openshift.io/v1
kind: SecurityContextConstraints
metadata:
  name: trawl
  labels: {app.kubernetes.io/part-of: trawl}
priority: 0
allowHostDirVolumePlugin: true
allowHostIPC: false
allowHostNetwork: false
allowHostPID: false
allowHostPorts: false
allowPrivilegeEscalation: false
allowPrivilegedContainer: false
allowedCapabilities: [NET_RAW]
defaultAddCapabilities: []
requiredDropCapabilities: [ALL]
readOnlyRootFilesystem: true
runAsUser: {type: RunAsAny}
fsGroup: {type: RunAsAny}
supplementalGroups: {type: RunAsAny}
seLinuxContext: {type: RunAsAny}
seccompProfiles: ["*"]
volumes: [configMap, downwardAPI, emptyDir, hostPath, persistentVolumeClaim, projected, secret]
---
apiVersion: security.openshift.io/v1
kind: SecurityContextConstraints
metadata:
  name: trawl-captured
  labels: {app.kubernetes.io/part-of: trawl}
priority: 0
allowHostDirVolumePlugin: true
allowHostIPC: false
allowHostNetwork: true
allowHostPID: false
allowHostPorts: false
allowPrivilegeEscalation: false
allowPrivilegedContainer: false
allowedCapabilities: [NET_RAW, NET_ADMIN, BPF, IPC_LOCK]
defaultAddCapabilities: []
requiredDropCapabilities: [ALL]
readOnlyRootFilesystem: true
runAsUser: {type: RunAsAny}
fsGroup: {type: RunAsAny}
supplementalGroups: {type: RunAsAny}
seLinuxContext: {type: RunAsAny}
seccompProfiles: ["*"]
volumes: [hostPath, secret]
