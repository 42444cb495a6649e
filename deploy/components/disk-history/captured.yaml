apiVersion: apps/v1
kind: DaemonSet
metadata:
  name: trawl-captured
spec:
  template:
    spec:
      containers:
        - name: captured
          # `trawl-captured serve --help` has the other settings.
          env:
            # For each tap.
            - {name: TRAWL_DISK_HISTORY, value: 10Gi}
            # The kubelet evicts pods when less than 15 % is free.
            - {name: TRAWL_DISK_HISTORY_KEEP_FREE, value: 20%}
          volumeMounts:
            - {name: history, mountPath: /var/lib/trawl/history}
      volumes:
        - name: history
          hostPath: {path: /var/lib/trawl/history, type: DirectoryOrCreate}
