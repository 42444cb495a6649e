apiVersion: config.trawl.cloud/v1
namespace: trawl-system
images:
  runner: >-
    registry.example/trawl/runner@sha256:abababababababababababababababababababababababababababababababab
  reporter: >-
    registry.example/trawl/reporter@sha256:abababababababababababababababababababababababababababababababab
  sensor: >-
    registry.example/trawl/sensor@sha256:abababababababababababababababababababababababababababababababab
captured:
  socketDir: /run/trawl
capture:
  filterTunnels: true
store:
  profile: evidence
  backend:
    directory:
      path: /var/lib/trawl/captures
secrets:
  runner: trawl-store-runner
signing:
  secret: trawl-manifest-key
  publicKeys:
  - UyhsTJ6AQz9yPYBIDBsMxadfwAGL6TNALoUIX13i+28=
audit:
  directory: /var/lib/trawl/audit
  lockDays: 400
retention:
  ceiling: 14d
  administrators:
  - trawl:retention-administrators
worker:
  serviceAccount: trawl-worker
