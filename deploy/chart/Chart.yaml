# dev/release completes this chart: it sets the versions, and renders the overlays and components into manifests/.
apiVersion: v2
name: trawl
description: A network sensor that cuts verified captures around alerts and dropped flows.
version: 0.0.0
appVersion: 0.0.0
kubeVersion: ">=1.33.0-0"
