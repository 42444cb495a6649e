# With this label, the operator generates the key `password` unless the Secret has one. NetworkPolicies alone do not protect
# the engine: some clusters do not enforce them, and pods on the node's network and the API server's proxy can pass them.
apiVersion: v1
kind: Secret
metadata:
  name: trawl-search
  labels: {app.kubernetes.io/part-of: trawl, trawl.cloud/generate-password: "true"}
type: Opaque
---
# The operator fills these two: the engine's certificate, and its CA for the worker and the gateway.
apiVersion: v1
kind: Secret
metadata:
  name: trawl-search-tls
  labels: {app.kubernetes.io/part-of: trawl}
type: Opaque
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: trawl-search
  labels: {app.kubernetes.io/part-of: trawl}
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: trawl-search
  labels: {app.kubernetes.io/part-of: trawl}
automountServiceAccountToken: false
---
# The pods of taps and captures have the priority 0, so they displace the engine from a full node. Below -10, the cluster
# autoscaler would add no node for it.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: trawl-search
  labels: {app.kubernetes.io/part-of: trawl}
value: -1
preemptionPolicy: Never
globalDefault: false
description: The search engine of Trawl, which gives way to taps and captures.
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: trawl-search
  labels: {app.kubernetes.io/name: trawl-search, app.kubernetes.io/part-of: trawl}
spec:
  replicas: 1
  # The engine locks its directory.
  strategy: {type: Recreate}
  selector:
    matchLabels: {app.kubernetes.io/name: trawl-search}
  template:
    metadata:
      labels: {app.kubernetes.io/name: trawl-search, sidecar.istio.io/inject: "false"}
      annotations: {linkerd.io/inject: disabled}
    spec:
      serviceAccountName: trawl-search
      automountServiceAccountToken: false
      # It writes what it has in memory before it ends.
      terminationGracePeriodSeconds: 30
      enableServiceLinks: false
      priorityClassName: trawl-search
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      initContainers:
        # Deletes the days beyond RETENTION, and postpones that after a clock jump: docs/reference/clock.md.
        - name: expiry
          image: localhost/trawl/worker
          imagePullPolicy: IfNotPresent
          restartPolicy: Always
          args: [--expire-observations=/data, "--search-url=http://127.0.0.1:9429"]
          ports:
            - {name: health, containerPort: 8081}
          livenessProbe:
            httpGet: {path: /healthz, port: health}
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: health}
            periodSeconds: 2
            timeoutSeconds: 10
          resources:
            requests: {cpu: 1m, memory: 8Mi}
            limits: {memory: 64Mi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: search, mountPath: /search, readOnly: true}
      containers:
        - name: search
          # The transformer in image-name/ adds the registry.
          image: victoriametrics/victoria-logs:v1.52.0
          imagePullPolicy: IfNotPresent
          env:
            # A number without a unit means months.
            - {name: RETENTION, value: 30d}
            # Above this size the oldest days are deleted, but never the newest two.
            - {name: SIZE, value: 10GiB}
            # With less free space the engine refuses new observations. If the volume is a directory on the node's disk,
            # as with local-path, set this to a sixth of that disk: the kubelet evicts pods when less than 15 % is free.
            - {name: KEEP_FREE, value: 1GiB}
          args:
            - -storageDataPath=/data
            # The engine pushes no metrics. It only shows this label, from which `expiry` and the worker read the retention.
            - -pushmetrics.extraLabel=trawl_retention="$(RETENTION)"
            # The longest limits. By shorter ones, the engine would delete all days when its clock is wrong.
            - -retentionPeriod=100y
            - -futureRetention=100y
            - -retention.maxDiskSpaceUsageBytes=$(SIZE)
            - -storage.minFreeDiskSpaceBytes=$(KEEP_FREE)
            # The second address is for `expiry`.
            - -httpListenAddr=:9428,127.0.0.1:9429
            - -tls=true,false
            - -tlsCertFile=/tls/tls.crt
            - -tlsKeyFile=/tls/tls.key
            - -enableTCP6
            - -httpAuth.username=trawl
            - -httpAuth.password=file:///search/password
            - -http.disableCORS
            - -internalinsert.disable
            - -internalselect.disable
            # Its warnings quote slow and failed queries and discarded rows, which hold search terms and traffic.
            - -loggerLevel=ERROR
            - -loggerFormat=json
          ports:
            - {name: https, containerPort: 9428}
          # /health needs no password. The engine opens all of its data before it listens.
          startupProbe:
            httpGet: {path: /health, port: https, scheme: HTTPS}
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 600
          livenessProbe:
            httpGet: {path: /health, port: https, scheme: HTTPS}
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /health, port: https, scheme: HTTPS}
            periodSeconds: 2
            timeoutSeconds: 10
          resources:
            # Small requests make it yield CPU to the capture path. It sizes its caches by the memory limit.
            requests: {cpu: 20m, memory: 128Mi}
            limits: {memory: 1Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: search, mountPath: /search, readOnly: true}
            - {name: tls, mountPath: /tls, readOnly: true}
      volumes:
        - name: data
          persistentVolumeClaim: {claimName: trawl-search}
        # The key is named so that the pod waits for it.
        - name: search
          secret:
            secretName: trawl-search
            defaultMode: 0440
            items: [{key: password, path: password}]
        - name: tls
          secret:
            secretName: trawl-search-tls
            defaultMode: 0440
            items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}]
