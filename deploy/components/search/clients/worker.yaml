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
            - {name: POD_NAMESPACE, valueFrom: {fieldRef: {fieldPath: metadata.namespace}}}
            - {name: TRAWL_SEARCH_URL, value: "https://trawl-search.$(POD_NAMESPACE).svc:9428"}
          volumeMounts:
            - {name: search, mountPath: /search, readOnly: true}
            - {name: search-spool, mountPath: /search-spool}
      volumes:
        # Optional, so that alerts become captures without it.
        - name: search
          projected:
            defaultMode: 0440
            sources: [{configMap: {name: trawl-search, optional: true}}, {secret: {name: trawl-search, optional: true}}]
        # For the spool of 32 MiB in which drops and decisions wait. It counts towards the memory limit.
        - name: search-spool
          emptyDir: {medium: Memory, sizeLimit: 40Mi}
