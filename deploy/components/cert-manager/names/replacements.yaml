apiVersion: builtin
kind: ReplacementTransformer
metadata:
  name: cert-manager-names
replacements:
  - source: {kind: Service, name: trawl-webhook, fieldPath: metadata.namespace}
    targets:
      - select: {kind: Certificate, name: trawl-webhook}
        fieldPaths: [spec.dnsNames.0]
        options: {delimiter: ., index: 1}
      - select: {name: trawl-cloud, annotationSelector: cert-manager.io/inject-ca-from}
        fieldPaths: ["metadata.annotations.[cert-manager.io/inject-ca-from]"]
        options: {delimiter: /, index: 0}
