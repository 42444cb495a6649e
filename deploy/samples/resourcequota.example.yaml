# Bounds the CaptureJobs of the namespace, so that a script in a loop cannot fill etcd. Jobs count until they are deleted,
# also after their retention. At the limit policies cannot capture either: leave room for them.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: trawl-captures
  namespace: trawl-system
spec:
  hard:
    count/capturejobs.trawl.cloud: "10000"
