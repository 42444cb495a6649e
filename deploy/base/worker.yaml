# The event worker turns the alerts of all taps into CaptureJobs. Of several replicas one leads.
apiVersion: v1
kind: Service
metadata:
  name: trawl-worker
  labels: {app.kubernetes.io/name: trawl-worker}
spec:
  selector: {app.kubernetes.io/name: trawl-worker}
  ports:
    - {name: https, port: 8443, targetPort: https}
---
# The operator fills these two: the worker's certificate, and its CA and address for the sensors.
apiVersion: v1
kind: Secret
metadata:
  name: trawl-worker-tls
type: Opaque
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: trawl-worker
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: trawl-worker
  labels: {app.kubernetes.io/name: trawl-worker}
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/name: trawl-worker}
  template:
    metadata:
      labels: {app.kubernetes.io/name: trawl-worker, sidecar.istio.io/inject: "false"}
      annotations: {linkerd.io/inject: disabled}
    spec:
      serviceAccountName: trawl-worker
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
        - name: worker
          image: localhost/trawl/worker
          imagePullPolicy: IfNotPresent
          args: [--tls-dir=/tls]
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
          ports:
            - {name: https, containerPort: 8443}
            - {name: health, containerPort: 8081}
          livenessProbe:
            httpGet: {path: /healthz, port: health}
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: health}
            periodSeconds: 2
            timeoutSeconds: 5
          resources:
            requests: {cpu: 20m, memory: 32Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: tls, mountPath: /tls, readOnly: true}
            - {name: api-access, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
      volumes:
        # The keys are named so that the pod waits for them.
        - name: tls
          secret:
            secretName: trawl-worker-tls
            defaultMode: 0440
            items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]
        - name: api-access
          projected:
            defaultMode: 0440
            sources:
              - serviceAccountToken: {path: token, expirationSeconds: 3600}
              - configMap: {name: kube-root-ca.crt, items: [{key: ca.crt, path: ca.crt}]}
              - downwardAPI: {items: [{path: namespace, fieldRef: {fieldPath: metadata.namespace}}]}
