# shellcheck shell=bash
# Restarts k3s when it needs new certificates or ServiceAccount tokens. Pods keep running meanwhile.
set -euo pipefail
k3s=/var/lib/rancher/k3s
# A start renews what expires within 120 days.
RENEWAL_DAYS=119

restart() {
  echo "restarting k3s: $1"
  systemctl --no-block try-restart k3s.service
  exit
}

# The certificates of the agent are new at each start, and those of a server can be much older.
for certificate in "$k3s"/agent/{client,serving}-kubelet.crt "$k3s"/server/tls/{client-admin,serving-kube-apiserver}.crt; do
  [ -s "$certificate" ] || continue
  start=$(openssl x509 -in "$certificate" -noout -startdate) end=$(openssl x509 -in "$certificate" -noout -enddate)
  [ "$(date -d "${start#*=}" +%s)" -le "$(date +%s)" ] || restart "$certificate is not valid before ${start#*=}"
  [ "$(date -d "${end#*=}" +%s)" -gt "$(date -d "$RENEWAL_DAYS days" +%s)" ] || restart "$certificate is valid until ${end#*=}"
done

# A token is not valid before the time at which it was issued, and the kubelet renews it by the same clock.
shopt -s nullglob
for file in "$k3s"/agent/client-kubelet.crt /var/lib/kubelet/pods/*/volumes/kubernetes.io~projected/*/token; do
  written=$(stat -L -c %Y "$file" 2>/dev/null) || continue
  [ "$written" -le "$(date -d '1 minute' +%s)" ] || restart "the clock was set back after $file was written"
done
