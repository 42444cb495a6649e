apiVersion: apps/v1
kind: Deployment
metadata:
  name: trawl-gateway
  labels: {app.kubernetes.io/name: trawl-gateway}
spec:
  replicas: 1
  selector:
    matchLabels: {app.kubernetes.io/name: trawl-gateway}
  template:
    metadata:
      labels: {app.kubernetes.io/name: trawl-gateway, sidecar.istio.io/inject: "false"}
      annotations: {linkerd.io/inject: disabled}
    spec:
      serviceAccountName: trawl-gateway
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 15
      enableServiceLinks: false
      priorityClassName: trawl-control
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: gateway
          image: localhost/trawl/gateway
          imagePullPolicy: IfNotPresent
          args:
            - --config=/etc/trawl/trawl.yaml
            - --credentials-dir=/credentials
            - --audit-tls-dir=/audit-tls
            - --tls-cert=/tls/tls.crt
            - --tls-key=/tls/tls.key
            - --listen=0.0.0.0:8443
            - --health-listen=0.0.0.0:8081
          env:
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
          ports:
            - {name: https, containerPort: 8443}
            - {name: health, containerPort: 8081}
          livenessProbe:
            httpGet: {path: /healthz, port: health}
            periodSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: health}
            periodSeconds: 2
            timeoutSeconds: 5
          resources:
            # Measured: 5Mi when idle; the rest is for callers that are told apart and for files on their way.
            requests: {cpu: 20m, memory: 32Mi}
            limits: {memory: 256Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: config, mountPath: /etc/trawl, readOnly: true}
            - {name: credentials, mountPath: /credentials, readOnly: true}
            - {name: tls, mountPath: /tls, readOnly: true}
            - {name: audit-tls, mountPath: /audit-tls, readOnly: true}
            - {name: worker-access, mountPath: /worker, readOnly: true}
            - {name: api-access, mountPath: /var/run/secrets/kubernetes.io/serviceaccount, readOnly: true}
      volumes:
        - name: config
          configMap: {name: trawl-config}
        - name: credentials
          secret: {secretName: trawl-store-gateway, defaultMode: 0440}
        - name: tls
          secret: {secretName: trawl-gateway-tls, defaultMode: 0440}
        # Filled by the operator: what the gateway shows to the audit sink. Its keys are named so that the pod waits for
        # them; a Secret that is filled later takes a minute to come into a pod that runs.
        - name: audit-tls
          secret:
            secretName: trawl-audit-client-gateway
            defaultMode: 0440
            items:
              - {key: ca.crt, path: ca.crt}
              - {key: tls.crt, path: tls.crt}
              - {key: tls.key, path: tls.key}
        # For searches in the archives of the sensors. The operator writes the ConfigMap.
        - name: worker-access
          projected:
            defaultMode: 0440
            sources:
              - serviceAccountToken: {path: token, audience: trawl-worker, expirationSeconds: 3600}
              - configMap: {name: trawl-worker, optional: true}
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
