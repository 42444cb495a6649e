apiVersion: apps/v1
kind: Deployment
metadata:
  name: trawl-operator
  labels: {app.kubernetes.io/name: trawl-operator}
spec:
  replicas: 1
  # A ledger in a directory has one writer: the old one must be gone before the new one starts.
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: trawl-operator}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: trawl-operator
        sidecar.istio.io/inject: "false"
        # During an upgrade, an operator of 0.4.0 accepts any caller of its webhooks while a pod lacks this label.
        trawl.cloud/webhook-proofs: "true"
      annotations: {linkerd.io/inject: disabled}
    spec:
      serviceAccountName: trawl-operator
      automountServiceAccountToken: false
      # It serves on for five seconds, and has ten to finish its work.
      terminationGracePeriodSeconds: 20
      enableServiceLinks: false
      priorityClassName: trawl-control
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: operator
          image: localhost/trawl/operator
          imagePullPolicy: IfNotPresent
          args:
            - --config=/etc/trawl/trawl.yaml
            - --credentials-dir=/credentials
            - --ledger-credentials-dir=/ledger-credentials
            - --audit-listen=0.0.0.0:9444
            - --health-listen=0.0.0.0:8081
            - --webhook-listen=0.0.0.0:9443
          env:
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
          ports:
            - {name: health, containerPort: 8081}
            - {name: webhook, containerPort: 9443}
            - {name: audit, containerPort: 9444}
          livenessProbe:
            httpGet: {path: /healthz, port: health}
            periodSeconds: 10
            failureThreshold: 6
          # Until this fails three times, a frozen replica gets requests of the API server, which time out.
          readinessProbe:
            httpGet: {path: /readyz, port: health}
            periodSeconds: 1
            timeoutSeconds: 2
          resources:
            # Measured: 10Mi and a hundredth of a core with few jobs; it keeps all CaptureJobs in memory.
            requests: {cpu: 20m, memory: 48Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/trawl, readOnly: true}
            - {name: credentials, mountPath: /credentials, readOnly: true}
            - {name: ledger-credentials, mountPath: /ledger-credentials, readOnly: true}
            - {name: notification-secrets, mountPath: /notification-secrets, readOnly: true}
            - {name: api-access, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
      volumes:
        - name: config
          configMap: {name: trawl-config}
        - name: credentials
          secret: {secretName: trawl-store-operator, defaultMode: 0440}
        # For the bucket that audit.s3 of the configuration names. No other program has this credential.
        - name: ledger-credentials
          secret: {secretName: trawl-ledger-operator, defaultMode: 0440, optional: true}
        - name: notification-secrets
          secret: {secretName: trawl-notifications, defaultMode: 0440, optional: true}
        - name: api-access
          projected:
            defaultMode: 0440
            sources:
              - serviceAccountToken: {path: token, expirationSeconds: 3600}
              - configMap:
                  name: kube-root-ca.crt
                  items: [{key: ca.crt, path: ca.crt}]
              - downwardAPI:
                  items:
                    - path: namespace
                      fieldRef: {fieldPath: metadata.namespace}
