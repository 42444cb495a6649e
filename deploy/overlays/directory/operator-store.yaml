apiVersion: apps/v1
kind: Deployment
metadata:
  name: trawl-operator
spec:
  template:
    spec:
      nodeSelector: {trawl.cloud/sensor: "true"}
      # Operator and gateway must see the same directory, even if a second node gets the label.
      affinity:
        podAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchExpressions: [{key: app.kubernetes.io/name, operator: In, values: [trawl-operator, trawl-gateway]}]
      tolerations:
        - {key: trawl.cloud/sensor, operator: Exists}
      containers:
        - name: operator
          env:
            - {name: TRAWL_STORE_NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
          volumeMounts:
            - {name: store, mountPath: /var/lib/trawl/captures}
      volumes:
        - name: credentials # the directory needs none
          secret: null
          emptyDir: {}
        - name: store
          hostPath: {path: /var/lib/trawl/captures, type: Directory}
