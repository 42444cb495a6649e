# Measurements, alerts and dashboards for clusters with the Prometheus operator. List this directory under `components:` in your
# overlay. Prometheus is expected in the namespace `monitoring`; network.yaml lets it in and says where to change that.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - network.yaml
  - podmonitor.yaml
  - rules.yaml
# Found by Grafana's sidecar by this label.
configMapGenerator:
  - name: trawl-dashboards
    files:
      - dashboards/analysis.json
      - dashboards/captures.json
      - dashboards/control.json
      - dashboards/evidence.json
      - dashboards/sensors.json
    options:
      disableNameSuffixHash: true
      labels: {grafana_dashboard: "1"}
