# An installation that keeps its captures in an S3 bucket and its audit ledger in another, with two replicas. Copy
# `deploy/` and `crds/`, put these files beside this one, name the images by digest at the end, then run
# `kubectl apply --server-side -k` on crds/, on deploy/namespace/ and on this directory:
#
#   trawl.yaml                                     the configuration (start from trawl.example.yaml)
#   network.yaml                                   the network policies (start from network.example.yaml)
#   credentials/{runner,operator,gateway,ledger}/access-key-id
#   credentials/{runner,operator,gateway,ledger}/secret-access-key
#   private-key.pem                                signs manifests; its public half is in trawl.yaml
#   tls.crt tls.key                                the gateway's certificate
#   url ca.crt                                     where trawlctl finds the gateway, and the authorities to trust
#
# The four credentials should differ; policies/ has what each of them may do. On each sensor node, create sensor.stateDirectory:
#
#   install -d -o 65532 -g 65532 -m 0750 /var/lib/trawl/sensor
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: trawl-system # the one place for its name
resources:
  - ../../base
  - disruption.yaml
components:
  - ../../rbac
transformers:
  - ../../components/search/image-name # does nothing without that component
  - ../../components/cert-manager/names # does nothing without that component
generatorOptions:
  disableNameSuffixHash: true
configMapGenerator:
  - name: trawl-config
    files: [trawl.yaml]
  - name: trawl-gateway
    files: [url, ca.crt]
secretGenerator:
  - name: trawl-store-runner
    files: [credentials/runner/access-key-id, credentials/runner/secret-access-key]
  - name: trawl-store-operator
    files: [credentials/operator/access-key-id, credentials/operator/secret-access-key]
  - name: trawl-store-gateway
    files: [credentials/gateway/access-key-id, credentials/gateway/secret-access-key]
  - name: trawl-ledger-operator
    files: [credentials/ledger/access-key-id, credentials/ledger/secret-access-key]
  - name: trawl-manifest-key
    files: [private-key.pem]
  - name: trawl-gateway-tls
    type: kubernetes.io/tls
    files: [tls.crt, tls.key]
patches:
  - path: network.yaml
  - path: replicas.yaml
# images:
#   - {name: localhost/trawl/captured, newName: registry.example/trawl/captured, digest: "sha256:..."}
#   - {name: localhost/trawl/operator, newName: registry.example/trawl/operator, digest: "sha256:..."}
#   - {name: localhost/trawl/gateway, newName: registry.example/trawl/gateway, digest: "sha256:..."}
#   - {name: localhost/trawl/worker, newName: registry.example/trawl/worker, digest: "sha256:..."}
#   - {name: localhost/trawl/mirror, newName: registry.example/trawl/mirror, digest: "sha256:..."} # with components/port-mirror
