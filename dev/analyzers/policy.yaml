# The policy of the demos with Kubernetes: all that a host did around a severe alert.
apiVersion: trawl.cloud/v1alpha1
kind: CapturePolicy
metadata:
  name: around-severe-alerts
spec:
  tapRef: {name: office-mirror}
  armed: true
  trigger:
    type: SuricataAlert
    suricataAlert: {severities: [1]}
  capture:
    preTrigger: 5s
    duration: 3s
    filterTemplate: "host {{source.ip}}"
    maxSize: 50Mi
  rateLimit: {maxCapturesPerHour: 10, cooldown: 1m}
