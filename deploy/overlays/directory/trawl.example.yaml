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
  profile: node-directory # a name for status.artifact.profile
  backend:
    directory:
      path: /var/lib/trawl/captures
secrets:
  runner: trawl-store-runner # not used by this backend
signing:
  publicKeys: # of manifests; the line that `trawlctl keys generate` prints
    - ...
analyzers: # docs/detect/analyzers.md
  suricata:
    image: docker.io/jasonish/suricata@sha256:...
    upstream: {suricataUpdate: {}} # ET Open; needs trawl-content in network.yaml
  zeek:
    image: docker.io/zeek/zeek@sha256:...
