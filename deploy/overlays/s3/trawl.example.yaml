apiVersion: config.trawl.cloud/v1
images: # of the pods that the operator makes, by digest
  runner: registry.example/trawl/runner@sha256:...
  reporter: registry.example/trawl/reporter@sha256:...
  sensor: registry.example/trawl/sensor@sha256:...
captured:
  socketDir: /run/trawl # as in base/captured.yaml
sensor:
  stateDirectory: /var/lib/trawl/sensor # keeps the last good rules; create it as kustomization.yaml says
store:
  profile: evidence # a name for status.artifact.profile
  backend:
    s3:
      endpoint: https://s3.example:9000
      bucket: trawl-captures
      region: us-east-1
      pathStyle: true
      # caPem: |             # a private authority; without it the public ones are trusted
      #   -----BEGIN CERTIFICATE-----
audit:
  s3: # with versioning and object lock, and never the bucket that holds captures
    endpoint: https://s3.example:9000
    bucket: trawl-ledger
    region: us-east-1
  lockDays: 400 # days for which no credential can change or delete a record
secrets:
  runner: trawl-store-runner
signing:
  publicKeys: # of manifests; the line that `trawlctl keys generate` prints
    - ...
analyzers: # docs/detect/analyzers.md
  suricata:
    image: docker.io/jasonish/suricata@sha256:...
    upstream: {suricataUpdate: {}} # ET Open; needs trawl-content in network.yaml
  zeek:
    image: docker.io/zeek/zeek@sha256:...
