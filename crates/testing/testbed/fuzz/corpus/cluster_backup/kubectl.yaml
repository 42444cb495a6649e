apiVersion: v1
items:
- apiVersion: trawl.cloud/v1alpha1
  kind: CaptureJob
  metadata:
    annotations:
      trawl.cloud/capture-uid: 68786c56-d951-40b5-a877-1c0700cd3d76
      trawl.cloud/legal-hold: '{"by":"erin","reason":"case 17","until":"2030-01-01T00:00:00Z"}'
    creationTimestamp: "2026-12-31T19:48:08Z"
    generation: 1
    name: manual-https-exchange
    namespace: trawl-system
    resourceVersion: "2191"
    uid: 68786c56-d951-40b5-a877-1c0700cd3d76
  spec:
    duration: 2m
    filter: host 10.0.0.50 and tcp port 443
    maxSize: 50Mi
    preTrigger: 0s
    requestType: Manual
    retention: 7d
    snaplen: 0
    tapRef:
      name: north-south-mirror
    targetNode: talos-sensor-01
- apiVersion: trawl.cloud/v1alpha1
  kind: CapturePolicy
  metadata:
    creationTimestamp: "2026-12-31T19:48:08Z"
    generation: 1
    name: on-severe-alert
    namespace: trawl-system
    resourceVersion: "2183"
    uid: 72a5d911-5150-47e2-9d4d-caf035ec665c
  spec:
    archiveFlows: true
    armed: true
    capture:
      duration: 5m
      filterTemplate: host {{source.ip}} and host {{destination.ip}}
      maxSize: 100Mi
      preTrigger: 10s
      snaplen: 0
    rateLimit:
      cooldown: 1m
      maxCapturesPerHour: 10
      maxCapturesPerRule: 3
      maxCapturesPerSource: 5
    retention: 30d
    tapRef:
      name: north-south-mirror
    trigger:
      suricataAlert:
        severities:
        - 1
      type: SuricataAlert
- apiVersion: trawl.cloud/v1alpha1
  kind: NetworkTap
  metadata:
    creationTimestamp: "2026-12-31T19:48:08Z"
    generation: 2
    name: north-south-mirror
    namespace: trawl-system
    resourceVersion: "2184"
    uid: 4e8780c8-4034-4065-b2d1-a7f911604062
  spec:
    analyzers:
      suricata:
        configMap:
          name: site-rules
        enabled: true
        resources:
          limits:
            cpu: "1"
            memory: 2Gi
          requests:
            cpu: 250m
            memory: 1Gi
      zeek:
        enabled: true
        resources:
          limits:
            cpu: "1"
            memory: 1Gi
          requests:
            cpu: 250m
            memory: 512Mi
    mirrorInterface:
      interface: enp5s0
      nodeSelector:
        matchLabels:
          kubernetes.io/hostname: talos-sensor-01
      promiscuous: true
    mode: Passive
    type: MirrorInterface
- apiVersion: trawl.cloud/v1alpha1
  kind: PortMirror
  metadata:
    creationTimestamp: "2026-12-31T19:48:08Z"
    generation: 1
    name: lab-switch-span
    namespace: trawl-system
    resourceVersion: "2182"
    uid: 18ebcf49-0590-42aa-8909-6f005c0a9aea
  spec:
    deviceRef:
      name: lab-switch
    direction: Both
    provider: MikroTikRouterOS7
    sources:
    - ether1
    - ether2
    target: ether24
kind: List
metadata:
  resourceVersion: ""
