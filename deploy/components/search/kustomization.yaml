# VictoriaLogs, which keeps observations for `trawlctl alerts` and `trawlctl search`. It stores the names and addresses in
# people's traffic. List this directory under `components:` in your overlay, and set retention and sizes in engine.yaml
# and claim.yaml: docs/install/search-engine.md. For an engine of your own, list `external` in place of this directory.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
resources:
  - claim.yaml
  - engine.yaml
  - network.yaml
  - service.yaml
components:
  - clients
