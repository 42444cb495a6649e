# A drain of a node waits until the captures on it have ended, each within its own bounds: a capture can be run only once.
# Deleting the CaptureJob ends one at once.
#
# The budget has no number on purpose. Kubernetes then expects no pods and allows no eviction. A `minAvailable` that cannot be
# reached raises alerts, and `maxUnavailable` fails for the pods of Jobs, which have no scale.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: trawl-capture
spec:
  selector:
    matchLabels: {app.kubernetes.io/name: trawl-capture}
---
# What decides about evidence is not put out by what does not.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: trawl-control
value: 1000000
globalDefault: false
description: Operator and gateway of Trawl.
