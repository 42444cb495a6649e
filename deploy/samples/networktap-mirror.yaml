# A mirror port on one sensor node, watched by both analyzers. Suricata has memory for ET Open and 60,000 open connections.
# The CPU requests fit beside the capture daemon on a node with two CPUs. Raise them if other pods keep the node busy.
apiVersion: trawl.cloud/v1alpha1
kind: NetworkTap
metadata:
  name: north-south-mirror
  namespace: trawl-system
spec:
  mode: Passive
  type: MirrorInterface
  mirrorInterface:
    interface: enp5s0
    # A network TAP delivers each direction on its own NIC. Name the second one here.
    # additionalInterfaces: [enp6s0]
    promiscuous: true
    nodeSelector:
      matchLabels:
        kubernetes.io/hostname: talos-sensor-01
  analyzers:
    # Most rules fire only on traffic to or from these networks. Without the field they are the private ranges and all global IPv6.
    # homeNetworks: [10.0.0.0/8, 203.0.113.0/24, "2001:db8::/32"]
    suricata:
      enabled: true
      # Suricata gets only the start and the end of TLS, QUIC and SSH. Captures, the history and the archive get all of it.
      cutEncrypted: true
      resources:
        requests: {cpu: 250m, memory: 1Gi}
        limits: {cpu: "1", memory: 2Gi}
    zeek:
      enabled: true
      resources:
        requests: {cpu: 250m, memory: 512Mi}
        limits: {cpu: "1", memory: 1Gi}
