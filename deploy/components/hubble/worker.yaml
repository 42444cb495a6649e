apiVersion: apps/v1
kind: Deployment
metadata:
  name: trawl-worker
spec:
  template:
    spec:
      containers:
        - name: worker
          env:
            - {name: HUBBLE_RELAY, value: "https://hubble-relay.kube-system.svc:443"}
          volumeMounts:
            - {name: hubble, mountPath: /hubble, readOnly: true}
      volumes:
        # Optional, so that alerts are decided without it. Policies on drops then say what is missing.
        - name: hubble
          secret: {secretName: trawl-hubble-tls, defaultMode: 0440, optional: true}
