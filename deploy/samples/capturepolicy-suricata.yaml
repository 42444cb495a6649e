# Captures the conversation behind alerts of severity 1. No single rule or host can use up the hourly limit.
apiVersion: trawl.cloud/v1alpha1
kind: CapturePolicy
metadata:
  name: on-severe-alert
  namespace: trawl-system
spec:
  tapRef:
    name: north-south-mirror
  armed: true
  trigger:
    type: SuricataAlert
    suricataAlert:
      severities: [1]
  capture:
    duration: 5m
    filterTemplate: "host {{source.ip}} and host {{destination.ip}}"
    snaplen: 0
    maxSize: 100Mi
  retention: 30d
  rateLimit:
    maxCapturesPerHour: 10
    maxCapturesPerRule: 3
    maxCapturesPerSource: 5
    cooldown: 1m
