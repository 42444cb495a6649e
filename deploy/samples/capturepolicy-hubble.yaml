# Captures two hosts once Cilium has dropped five of their packets within a minute.
apiVersion: trawl.cloud/v1alpha1
kind: CapturePolicy
metadata:
  name: repeated-policy-denial
  namespace: trawl-system
spec:
  tapRef:
    name: cluster-nodes
  armed: true
  trigger:
    type: HubbleDrop
    hubbleDrop:
      reasons: [POLICY_DENIED]
      sourceNamespaces: [default, production]
      threshold:
        count: 5
        window: 1m
  capture:
    duration: 2m
    filterTemplate: "host {{source.ip}} and host {{destination.ip}}"
    snaplen: 0
    maxSize: 50Mi
  retention: 14d
  rateLimit:
    maxCapturesPerHour: 20
    cooldown: 30s
