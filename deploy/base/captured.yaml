# The one privileged process of a node. It holds no API token and no bucket credential, listens on no network
# socket, and is reached only through the Unix socket in the host directory below.
#
# It runs on the nodes that carry the label `trawl.cloud/sensor=true`. Label each node that should be watched.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: trawl-captured
automountServiceAccountToken: false
---
# GKE admits pods of this priority only in a namespace that has a quota for it. The number is not meant as a limit.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: trawl-captured
spec:
  hard: {pods: "100000"}
  scopeSelector:
    matchExpressions: [{scopeName: PriorityClass, operator: In, values: [system-node-critical]}]
---
apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: trawl-captured
  labels: {app.kubernetes.io/name: trawl-captured}
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: trawl-captured}
  updateStrategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 1}
  template:
    metadata:
      labels: {app.kubernetes.io/name: trawl-captured}
    spec:
      serviceAccountName: trawl-captured
      automountServiceAccountToken: false
      hostNetwork: true
      dnsPolicy: Default
      priorityClassName: system-node-critical
      terminationGracePeriodSeconds: 15
      nodeSelector:
        kubernetes.io/os: linux
        trawl.cloud/sensor: "true"
      # An appliance runs captured as a service of its own.
      affinity:
        nodeAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            nodeSelectorTerms:
              - matchExpressions: [{key: trawl.cloud/appliance, operator: NotIn, values: ["true"]}]
      tolerations:
        - {key: trawl.cloud/sensor, operator: Exists}
      securityContext:
        # Without CAP_CHOWN the socket can be given only to a group that the process is itself a member of.
        supplementalGroups: [65532]
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: captured
          image: localhost/trawl/captured
          imagePullPolicy: IfNotPresent
          args: [serve, --socket=/run/trawl/captured.sock, --socket-group=65532, --history=64Mi]
          env:
            # The kubelet evicts pods when less than 15 % is free. The disk history stops at 20 %, and so leaves the archive room.
            - {name: TRAWL_ARCHIVE_KEEP_FREE, value: 17%}
            - {name: TRAWL_ARCHIVE_KEY, value: /etc/trawl/archive/key}
          # Both probes ask over the socket, as every client does.
          livenessProbe:
            exec: {command: [/usr/bin/trawl-captured, status, --socket=/run/trawl/captured.sock]}
            periodSeconds: 20
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            exec: {command: [/usr/bin/trawl-captured, status, --socket=/run/trawl/captured.sock]}
            periodSeconds: 5
            timeoutSeconds: 5
          resources:
            # For 150,000 packets/s, all of them captured, on a node whose CPUs are all busy; docs/install/requirements.md has other
            # rates. Memory as measured with two taps that see little traffic: 116Mi.
            requests: {cpu: "1", memory: 128Mi}
            # For each tap on the node its history, and 32Mi for each interface that the kernel receives into (64Mi with many
            # queues; in zero-copy mode up to a quarter of what is free); up to 32Mi more while its captures wait for the disk,
            # and its history once more for reservations; 128Mi for the archive in a storm of alerts; 64Mi for the rest. This is
            # enough for four taps. Raise it with --history. A tap that does not fit is refused, and the others go on.
            limits: {memory: 896Mi}
          securityContext:
            runAsUser: 0
            runAsGroup: 0
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
              # Packet sockets; XDP attach and promiscuous mode; maps and programs; memory of the frame rings.
              add: [NET_RAW, NET_ADMIN, BPF, IPC_LOCK]
          volumeMounts:
            - {name: socket, mountPath: /run/trawl}
            - {name: archive, mountPath: /var/lib/trawl/archive}
            - {name: archive-key, mountPath: /etc/trawl/archive, readOnly: true}
      volumes:
        - name: socket
          hostPath: {path: /run/trawl, type: DirectoryOrCreate}
        # Stays empty until a policy is armed: docs/investigate/archive.md.
        - name: archive
          hostPath: {path: /var/lib/trawl/archive, type: DirectoryOrCreate}
        # The operator generates it. Without the key, the daemon stores nothing on disk and says so, but still captures.
        - name: archive-key
          secret: {secretName: trawl-archive-key, defaultMode: 0400, optional: true}
