# The worker stores here how far it has read.
apiVersion: v1
kind: ConfigMap
metadata:
  name: trawl-hubble-cursor
