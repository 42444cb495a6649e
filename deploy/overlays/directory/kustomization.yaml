# One sensor node that keeps its captures and its audit ledger in directories of its own, with no S3 server.
# With one replica of each there is no PodDisruptionBudget: it could only keep the node from ever being drained. Everything that touches
# the directories runs on that node. They must exist and belong to user and group 65532, as must sensor.stateDirectory:
#
#   install -d -o 65532 -g 65532 -m 0750 /var/lib/trawl/audit /var/lib/trawl/captures /var/lib/trawl/sensor
#
# Copy `deploy/` and `crds/` and put beside this file what overlays/s3/kustomization.yaml lists, except for the
# credentials.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: trawl-system # the one place for its name
resources:
  - base-with-ledger
components:
  - ../../rbac
  # - ../../components/audit-volume # keeps the ledger on a PersistentVolume instead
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
  - name: trawl-manifest-key
    files: [private-key.pem]
  - name: trawl-gateway-tls
    type: kubernetes.io/tls
    files: [tls.crt, tls.key]
patches:
  - path: network.yaml
  - path: operator-store.yaml
  - path: gateway-store.yaml
