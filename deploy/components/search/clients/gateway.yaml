apiVersion: apps/v1
kind: Deployment
metadata:
  name: trawl-gateway
spec:
  template:
    spec:
      containers:
        - name: gateway
          env:
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: TRAWL_SEARCH_URL, value: "https://trawl-search.$(POD_NAMESPACE).svc:9428"}
          volumeMounts:
            - {name: search, mountPath: /search, readOnly: true}
      volumes:
        # Optional, so that captures are downloaded without it.
        - name: search
          projected:
            defaultMode: 0440
            sources: [{configMap: {name: trawl-search, optional: true}}, {secret: {name: trawl-search, optional: true}}]
