# Archives the flow of every alert of severity 2 or lower, and starts no capture.
apiVersion: trawl.cloud/v1alpha1
kind: CapturePolicy
metadata:
  name: archive-other-alerts
  namespace: trawl-system
spec:
  tapRef:
    name: north-south-mirror
  armed: true
  createJobs: false
  trigger:
    type: SuricataAlert
    suricataAlert:
      severities: [2, 3, 4]
  retention: 30d
  # The API requires these, although they apply only to jobs.
  capture: {duration: 1m, maxSize: 100Mi}
  rateLimit: {maxCapturesPerHour: 10, cooldown: 1m}
