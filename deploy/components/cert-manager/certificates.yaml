apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: trawl-webhook-root
spec:
  selfSigned: {}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: trawl-webhook-authority
spec:
  isCA: true
  commonName: trawl-webhook-authority
  secretName: trawl-webhook-authority
  duration: 87600h
  privateKey: {algorithm: ECDSA, size: 256}
  issuerRef: {name: trawl-webhook-root, kind: Issuer, group: cert-manager.io}
---
apiVersion: cert-manager.io/v1
kind: Issuer
metadata:
  name: trawl-webhook
spec:
  ca: {secretName: trawl-webhook-authority}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: trawl-webhook
spec:
  dnsNames: [trawl-webhook.trawl-system.svc]
  secretName: trawl-webhook-serving
  duration: 2160h
  renewBefore: 720h
  privateKey: {algorithm: ECDSA, size: 256, rotationPolicy: Always}
  usages: [digital signature, server auth]
  issuerRef: {name: trawl-webhook, kind: Issuer, group: cert-manager.io}
