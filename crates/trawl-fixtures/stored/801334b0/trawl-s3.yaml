apiVersion: config.trawl.cloud/v1
namespace: trawl-system
images:
  runner: >-
    registry.example/trawl/runner@sha256:abababababababababababababababababababababababababababababababab
  reporter: >-
    registry.example/trawl/reporter@sha256:abababababababababababababababababababababababababababababababab
  sensor: >-
    registry.example/trawl/sensor@sha256:abababababababababababababababababababababababababababababababab
  pullSecrets:
  - registry
captured:
  socketDir: /run/trawl
pods:
  seLinuxType: spc_t
capture:
  filterTunnels: true
  dropDuplicates: false
store:
  profile: evidence
  backend:
    s3:
      endpoint: https://s3.example:9000
      bucket: trawl-captures
      region: us-east-1
      pathStyle: true
      allowHttp: false
      caPem: |
        -----BEGIN CERTIFICATE-----
        AAAA
        -----END CERTIFICATE-----
      proxy: http://proxy.example:3128
secrets:
  runner: trawl-store-runner
  webIdentityAudience: sts.example
signing:
  secret: trawl-manifest-key
  publicKeys:
  - UyhsTJ6AQz9yPYBIDBsMxadfwAGL6TNALoUIX13i+28=
  generate: true
audit:
  directory: /var/lib/trawl/audit
  s3:
    endpoint: https://s3.example:9000
    bucket: trawl-ledger
    region: us-east-1
    pathStyle: true
    allowHttp: false
    caPem: |
      -----BEGIN CERTIFICATE-----
      AAAA
      -----END CERTIFICATE-----
    proxy: http://proxy.example:3128
  lockDays: 400
retention:
  ceiling: 14d
  administrators:
  - trawl:retention-administrators
webhooks:
  clientCaPem: |
    -----BEGIN CERTIFICATE-----
    AAAA
    -----END CERTIFICATE-----
gateway:
  issueCertificate: true
worker:
  serviceAccount: trawl-worker
analyzers:
  suricata:
    image: >-
      registry.example/suricata@sha256:abababababababababababababababababababababababababababababababab
    command:
    - suricata
    configDirectory: /etc/suricata
    logDirectory: /var/log/suricata
    upstream:
      suricataUpdate:
        arguments: []
    feed: sharedMemory
    ringMiB: 64
  zeek:
    image: >-
      registry.example/zeek@sha256:abababababababababababababababababababababababababababababababab
    command:
    - zeek
    configDirectory: /etc/zeek
    logDirectory: /var/log/zeek
    upstream:
      archive:
        url: https://rules.example/scripts.tar.gz
        publicKey: RWQAAQIDBAUGBwgJCgsMDQ4PEBESExQVFhcYGRobHB0eHyAhIiMkJSYn
    feed: veth
    ringMiB: 32
  allowTags: true
content:
  refreshSeconds: 21600
  maxMiB: 256
  layout: /var/lib/trawl/overlays
  registrySecret: registry
  caPem: |
    -----BEGIN CERTIFICATE-----
    AAAA
    -----END CERTIFICATE-----
  proxy: http://proxy.example:3128
  noProxy:
  - registry.example
sensor:
  cpuRequestMillis: 50
  memoryRequestMiB: 32
  memoryLimitMiB: 256
  logVolumeMiB: 64
  spoolMiB: 256
  searchSpoolMiB: 128
  stateDirectory: /var/lib/trawl/sensor
