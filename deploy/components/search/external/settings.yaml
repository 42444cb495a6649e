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
            - {name: TRAWL_SEARCH_URL, value: "https://logs.example:9428"}
            - {name: TRAWL_SEARCH_TENANT, value: "0:0"}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: trawl-worker
spec:
  template:
    spec:
      containers:
        - name: worker
          # The same URL and tenant as above.
          env:
            - {name: TRAWL_SEARCH_URL, value: "https://logs.example:9428"}
            - {name: TRAWL_SEARCH_TENANT, value: "0:0"}
            # For a cluster, whose vlinsert has an address of its own:
            # - {name: TRAWL_SEARCH_INSERT_URL, value: "https://vlinsert.example:9481"}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: trawl-search-client
spec:
  # The ports of the URLs. Add `to:` with the engine's addresses or pods to narrow it.
  egress:
    - ports: [{protocol: TCP, port: 9428}]
