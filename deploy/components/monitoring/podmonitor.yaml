apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: trawl
spec:
  # The tap that a sensor works for; its measurements name none.
  podTargetLabels: [app.kubernetes.io/name, trawl.cloud/tap-uid]
  selector:
    matchExpressions:
      - {key: app.kubernetes.io/name, operator: In, values: [trawl-operator, trawl-gateway, trawl-tap, trawl-worker, trawl-mirror, trawl-search]}
  podMetricsEndpoints:
    - {port: health, path: /metrics, interval: 15s}
