# shellcheck shell=bash
# Cluster DNS: CoreDNS in kube-system, with the usual labels. It knows the names of Services, and no name outside.

COREDNS_IMAGE=localhost/trawl/coredns:1

load_coredns_image() {
  local directory
  ! ctr_node images ls -q | grep -qxF "$COREDNS_IMAGE" || return 0
  has_micromamba || die "--dns needs micromamba in PATH; it installs CoreDNS from conda-forge"
  directory=$(prebuilt coredns="$COREDNS_VERSION") || die "installing CoreDNS failed; micromamba's message is above"
  pack_program "$S/node/coredns.tar" "$COREDNS_IMAGE" "$directory/coredns"
  ctr_node images import "$S/node/coredns.tar" >/dev/null
  rm -f "$S/node/coredns.tar"
}

resolves_api_server() {
  busybox nslookup kubernetes.default.svc.cluster.local "$(in_brackets "$DNS_IP"):53" | grep -qF "Address: $API_SERVICE_IP"
}

dns_up() {
  load_coredns_image
  kubectl_admin apply -n kube-system -f - >/dev/null <<YAML
apiVersion: v1
kind: ServiceAccount
metadata: {name: coredns}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata: {name: trawl-dev-coredns}
rules:
  - {apiGroups: [""], resources: [namespaces, pods, services, endpoints], verbs: [list, watch]}
  - {apiGroups: [discovery.k8s.io], resources: [endpointslices], verbs: [list, watch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {name: trawl-dev-coredns}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: trawl-dev-coredns}
subjects: [{kind: ServiceAccount, name: coredns, namespace: kube-system}]
---
apiVersion: v1
kind: ConfigMap
metadata: {name: coredns}
data:
  Corefile: |
    cluster.local:53 {
      errors
      kubernetes
    }
    .:53 {
      template ANY ANY {
        rcode NXDOMAIN
      }
    }
---
apiVersion: v1
kind: Service
metadata: {name: kube-dns, labels: {k8s-app: kube-dns}}
spec:
  clusterIP: "$DNS_IP"
  selector: {k8s-app: kube-dns}
  ports: [{name: dns, protocol: UDP, port: 53}, {name: dns-tcp, protocol: TCP, port: 53}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: coredns}
spec:
  selector: {matchLabels: {k8s-app: kube-dns}}
  template:
    metadata: {labels: {k8s-app: kube-dns}}
    spec:
      serviceAccountName: coredns
      terminationGracePeriodSeconds: 1
      containers:
        - name: coredns
          image: $COREDNS_IMAGE
          imagePullPolicy: Never
          args: [-conf, /etc/coredns/Corefile]
          volumeMounts: [{name: config, mountPath: /etc/coredns}]
      volumes: [{name: config, configMap: {name: coredns}}]
YAML
  POLL_SECONDS=0.5 wait_for 120 "names of Services resolved at $DNS_IP (CoreDNS)" kubelet resolves_api_server
}
