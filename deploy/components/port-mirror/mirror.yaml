# trawl-mirror publishes the frame counters of switches here, for the operator.
apiVersion: v1
kind: ConfigMap
metadata:
  name: trawl-mirror-counters
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: trawl-mirror
  labels: {app.kubernetes.io/name: trawl-mirror}
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/name: trawl-mirror}
  template:
    metadata:
      labels: {app.kubernetes.io/name: trawl-mirror, sidecar.istio.io/inject: "false"}
      annotations: {linkerd.io/inject: disabled}
    spec:
      serviceAccountName: trawl-mirror
      terminationGracePeriodSeconds: 15
      enableServiceLinks: false
      priorityClassName: trawl-control
      tolerations:
        - {key: trawl.cloud/sensor, operator: Exists}
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: mirror
          image: localhost/trawl/mirror
          imagePullPolicy: IfNotPresent
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          ports:
            - {name: health, containerPort: 8081}
          livenessProbe:
            httpGet: {path: /healthz, port: health}
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: health}
            periodSeconds: 2
            timeoutSeconds: 5
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 128Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: audit-tls, mountPath: /audit-tls, readOnly: true}
            - {name: api-access, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
      volumes:
        # The keys are named so that the pod waits for them.
        - name: audit-tls
          secret:
            secretName: trawl-audit-client-mirror
            defaultMode: 0440
            items: [{key: ca.crt, path: ca.crt}, {key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]
        - name: api-access
          projected:
            defaultMode: 0440
            sources:
              - serviceAccountToken: {path: token, expirationSeconds: 3600}
              - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
              - downwardAPI: {items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]}
