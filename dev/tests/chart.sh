#!/usr/bin/env bash
# What the chart renders without a cluster, as for Argo CD, when values are left out or contradict each other.
#   dev/tests/chart.sh CHART OPERATOR
set -euo pipefail
PROGRAM=chart
for lib in ../lib/common ../lib/prebuilt checks; do
  # shellcheck disable=SC1090 # our own libraries
  . "$(dirname "${BASH_SOURCE[0]}")/$lib.sh"
done
need_helm

CHART=${1:?name the chart} OPERATOR=${2:?name the program trawl-operator} KUBECTL=$("$DEV_DIR/tool" kubectl)
KEY=GWJBQlvMvzQPLXPRr3stT5n6GsF0lP6NKzUfHFJqQyo= PINNED=own@sha256:$(printf '0%.0s' {1..64})
WORK=$(mktemp -d); trap 'rm -rf "$WORK"' EXIT

template() { KUBECONFIG=/dev/null helm template trawl "$CHART" -n trawl-system "$@"; }
# render OPTION...: also checks the configuration as the operator does.
render() {
  template "$@" | KUBECONFIG=/dev/null "$KUBECTL" annotate --local -f - -o json test- | jq -s 'map(.items // [.]) | add' >"$WORK/objects.json"
  object ConfigMap trawl-config '.data["trawl.yaml"]' >"$WORK/trawl.yaml"
  "$OPERATOR" config check "$WORK/trawl.yaml" >/dev/null
}
object() { jq -rc --arg kind "$1" --arg name "$2" ".[] | select(.kind == \$kind and .metadata.name == \$name) | $3" "$WORK/objects.json"; }
pod() { object "$1" "trawl-$2" ".spec.template.spec | $3"; }
analyzers() { sed -n '/^analyzers:/,/^[b-z]\|^ap/p' "$WORK/trawl.yaml" | tr -d ' \n'; }
generated_secrets() { jq -c '[.[] | select(.kind == "Secret") | .metadata.name | select(test("generated|issued"))]' "$WORK/objects.json"; }

render
equal "the chart renders the same each time, so it holds no secret of its own" "$(template)" "$(template)"
for section in analyzers archive captured history network notifications openshift podNames search seLinux; do
  printf '%s:\n  # a key that is commented out\n' $section >"$WORK/empty.yaml"
  # Without its section, an analyzer has no image.
  unset=(); [ $section != analyzers ] || unset=(--set 'analyzers.suricata.image=,analyzers.zeek.image=')
  equal "an empty section '$section' counts as one without values" "$(template -f "$WORK/empty.yaml")" "$(template "${unset[@]}")"
done
equal "the operator fills the certificate, and no replacement can reach its key" "$(generated_secrets)" '["trawl-gateway-issued-tls"]'
check "the analyzers have images and rules" 'suricata:image:docker.io/jasonish.*suricataUpdate.*zeek:image:docker.io/zeek' analyzers
for name in Suricata Zeek; do
  version=$(analyzers | grep -oiP "$name:image:[^:]*:\K[0-9.]+")
  # shellcheck disable=SC2016 # for jq
  succeeds "the image of $name has the first patched version of a supported series" \
    jq -e --arg name $name --arg version "$version" 'any(.analyzers[$name][]; .minimum == $version)' "$DEV_DIR/../images/analyzer-series.json"
done
# The chart's value or a transformer replaces the image of engine.yaml; dev/tests/publish.sh renders the latter.
images=$(grep -rhoP --exclude-dir=templates --exclude=engine.yaml '\b(image|newName): "?\K[\w.:/-]+' "$DEV_DIR/../deploy")
empty "every image in deploy/ names its registry, as CRI-O demands" matching -vE '^(localhost|[^/]+\.[^/]+)/' <<<"$images"
state() { echo "$(sed -n 's/^  stateDirectory: //p' "$WORK/trawl.yaml") $(pod DaemonSet captured '[.initContainers[]?.args[] | select(test("sensor|own"))]')"; }
equal "a new pod has the last good rules" "$(state)" '/var/lib/trawl/sensor ["/var/lib/trawl/sensor"]'
render --set history.memoryLimit=8Gi
check "a memory limit alone sizes the history" 'history=auto' pod DaemonSet captured '.containers[0].args'
render --set dataDirectory=/var/mnt/trawl,config.sensor.spoolMiB=8
equal "also beside other settings of the sensor, and in another dataDirectory" "$(state)" '/var/mnt/trawl/sensor ["/var/mnt/trawl/sensor"]'
render --set config.sensor.stateDirectory=/var/lib/trawl/own
equal "a state directory of the user's is kept" "$(state)" '/var/lib/trawl/own ["/var/lib/trawl/own"]'
render --set config.sensor.stateDirectory=
equal "an empty one turns it off" "$(state)" ' []'
S3=$(printf '%s.s3={"endpoint": "https://s3.example", "bucket": "%s", "region": "r"},' store captures audit ledger)
render --set-json "${S3%,}"
equal "an installation with S3 has one too" "$(state)" '/var/lib/trawl/sensor ["/var/lib/trawl/sensor"]'
render --set-json "${S3%,}" --set dataDirectory=/var/mnt/trawl
equal "except on Talos, whose nodes then need no volume" "$(state)" ' []'

render --set "signing.publicKeys={$KEY},gateway.url=https://gateway.example,config.analyzers.suricata.image=$PINNED"
equal "a key and a certificate that the user creates are left alone" "$(generated_secrets)" '[]'
equal "and mounted" "$(pod Deployment gateway '.volumes[] | select(.name == "tls").secret.secretName')" trawl-gateway-tls
check "an image of the user's gets no rules and no second analyzer that were not asked for" "^analyzers:suricata:image:${PINNED}apiVersion" analyzers

render --set dataDirectory=/var/mnt/trawl,diskHistory.size=1Gi,config.sensor.stateDirectory=/var/mnt/trawl/sensor
equal "dataDirectory moves every directory" "$(jq -c '[.. | .hostPath?.path // empty] | unique' "$WORK/objects.json")" \
  '["/run/trawl","/var/mnt/trawl","/var/mnt/trawl/archive","/var/mnt/trawl/audit","/var/mnt/trawl/captures","/var/mnt/trawl/history"]'
equal "captured creates them" "$(pod DaemonSet captured '.initContainers[0].args')" \
  '["directories","/var/mnt/trawl/captures","/var/mnt/trawl/sensor","/var/mnt/trawl/audit","/var/mnt/trawl/search"]'
equal "the gateway finds the captures" "$(pod Deployment gateway '.containers[0].volumeMounts[] | select(.name == "store").mountPath')" /var/mnt/trawl/captures

render --set-json 'patches={"DaemonSet/trawl-captured": {"spec": {"template": {"spec": {"initContainers": [{"name": "own"}], "volumes": [{"name": "socket"}]}}}}}'
equal "patches that replace lists keep the archive and the creation of directories" "$(pod DaemonSet captured '[.initContainers[].name, .volumes[].name]')" \
  '["own","directories","socket","archive","archive-key","data-directory"]'

render --set-json 'diskHistory.size=100000000000' --set images.registry=registry.example/trawl/
equal "a number keeps its digits" "$(pod DaemonSet captured '.containers[0].env[0].value')" 100000000000
check "a registry may end in a slash" '^registry.example/trawl/operator@' pod Deployment operator '.containers[0].image'
cut_encrypted() { pod DaemonSet captured '.containers[0].env | from_entries.TRAWL_DISK_HISTORY_CUT_ENCRYPTED'; }
equal "the disk keeps encrypted bulk by default" "$(cut_encrypted)" null
render --set diskHistory.size=1Gi,diskHistory.cutEncrypted=true
equal "the disk can cut encrypted bulk" "$(cut_encrypted)" true

render --set-json 'tunnelPorts=[10800,10801]'
equal "tunnel ports reach the capture daemon" "$(pod DaemonSet captured '.containers[0].args[-2:]')" '["--tunnel-port=10800","--tunnel-port=10801"]'

render --set captured.cpuRequest=2,captured.busyPollMicroseconds=50,history.flowsSize=0
equal "the flow history and busy polling are set" "$(pod DaemonSet captured '.containers[0].args[-2:]')" '["--flow-history=0","--busy-poll=50"]'
equal "the CPU request is set" "$(pod DaemonSet captured '.containers[0].resources.requests.cpu == "2"')" true

# archive: the directory of the node that captured has as its archive, and its settings.
archive() {
  # shellcheck disable=SC2016 # for jq
  pod DaemonSet captured '. as $pod | .containers[] | select(.name == "captured")
    | (.volumeMounts[] | select(.mountPath == "/var/lib/trawl/archive").name) as $name
    | [($pod.volumes[] | select(.name == $name).hostPath.path), (.env[] | "\(.name | scan("(?<=ARCHIVE_).*"))=\(.value)")] | join(" ")'
}
archive_key() { pod DaemonSet captured '.volumes[].secret // empty | [.secretName, .defaultMode, .optional]'; }
SETTINGS=$(sed -n 's/.*TRAWL_ARCHIVE_\(.*\), value: \(.*\)}/\1=\2/p' "$DEV_DIR/../deploy/base/captured.yaml" | xargs)
equal "the archive needs no value, and has the same reserve and key as with kustomize" "$(archive)" "/var/lib/trawl/archive $SETTINGS"
equal "only root can read the key, and the daemon starts without it" "$(archive_key)" '["trawl-archive-key",256,true]'
empty "no upgrade can empty its Secret" object Secret trawl-archive-key .
empty "the chart brings no policy that would turn it on" jq '.[] | select(.kind == "CapturePolicy")' "$WORK/objects.json"
render --set-json 'patches={"DaemonSet/trawl-captured": {"spec": {"template": {"spec": {"containers": [{"name": "own"}, {"name": "captured"}]}}}}}'
equal "a patch that replaces the containers keeps it" "$(archive)" "/var/lib/trawl/archive $SETTINGS"
render --set-json "${S3%,}" --set dataDirectory=/var/mnt/trawl
equal "with S3 on Talos it needs no user volume" "$(archive)" "/var/lib/trawl/archive $SETTINGS"
render --set archive.size=50Gi,archive.keepFree=0,archive.keySecret=own,archive.directory=/var/mnt/trawl-flows,diskHistory.size=1Gi
equal "its values reach the capture daemon" "$(archive)" '/var/mnt/trawl-flows KEEP_FREE=0 KEY=/etc/trawl/archive/key SIZE=50Gi'
equal "and so does a key of one's own" "$(archive_key)" '["own",256,true]'
equal "which no other pod may use" "$(object ValidatingAdmissionPolicy trawl-pods '.spec.variables[] | select(.name == "archiveKeys").expression')" \
  '["trawl-archive-key","own"]'
for size in 15Mi 50GB 100%; do check "an archive of $size is refused" 'archive.size: .* must be' template --set archive.size=$size; done
render --set archive.flowHistoryDailyWrites=2T
equal "the daily writes of the flow history reach the capture daemon" \
  "$(pod DaemonSet captured '.containers[0].env[] | select(.name == "TRAWL_FLOW_HISTORY_DAILY_WRITES").value')" 2T
for size in 0 63Mi 200%; do
  check "daily writes of $size are refused" 'archive.flowHistoryDailyWrites: .* must be' template --set archive.flowHistoryDailyWrites=$size
done
check "a misspelt value is not ignored" 'archive.encrypted is no value' template --set archive.encrypted=true
check "its directory must pass the pod policy" 'archive.directory must begin with' template --set archive.directory=/srv/flows

lacks "no role is bound to all users, even if an unknown value asks for it" system:authenticated template --set gateway.allowAllAuthenticated=true

render --set-json "${S3%,}" --set 'store.webIdentity=true,network.switches={default},portMirror.secrets={switch}'
equal "two components change one container" "$(pod Deployment operator '.containers[0] | [.env[].name, .volumeMounts[].name | select(test("MIRROR|web"))]')" \
  '["MIRROR_PROVIDERS","web-identity"]'
equal "a release notices two that change one field" \
  "$(jq -nr -L "$DEV_DIR/lib" 'include "changes"; [changes({a: {b: 1}}; {a: {b: 2}}, {a: {b: 1}, c: 1}, {}; [])] | overlaps')" a

render --set audit.volume=true
equal "a ledger on a volume stays there" "$(pod Deployment operator '.volumes[] | select(.name == "audit") | keys')" '["name","persistentVolumeClaim"]'

check "a directory that the pod policy refuses is refused" 'dataDirectory must begin with' template --set dataDirectory=/srv/trawl
check "a private key needs its public key" 'needs its public key' template --set signing.privateKey=x
check "a certificate needs its key" 'needs gateway.privateKey' template --set gateway.certificate=x
check "settings of analyzers are not ignored" 'below config.analyzers' template --set analyzers.suricata.feed=veth
check "a misspelt list opens no default" 'network.webhook is no value' template --set 'network.webhook={none}'
check "a misspelt port opens no other" 'empty port or an unknown key' template --set 'network.store[0].cidr=192.0.2.0/24,network.store[0].ports={9000}'
check "a certificate is given or issued" 'set either' template --set gateway.certificate=x,gateway.privateKey=x,gateway.issueCertificate=true

slack='notifications.receivers[0].name=chat,notifications.receivers[0].format=slack,notifications.receivers[0]' hook=https://chat.example/hunter2
render --set "$slack.urlSecret=hook,notifications.secrets.hook=$hook"
equal "a receiver's URL is in its Secret" "$(object Secret trawl-notifications '.data.hook | @base64d')" $hook
lacks "and nowhere else" hunter2 cat "$WORK/objects.json"
check "trawl.yaml names the receiver" 'urlSecret: hook' cat "$WORK/trawl.yaml"
check "a URL for Slack reaches no ConfigMap" 'is a secret' template --set "$slack.url=$hook"
check "nor one for Teams" 'is a secret' template --set "$slack.format=teams,${slack##*,}.url=$hook"
check "neither does a URL in place of its key" 'must be a key' template --set "$slack.urlSecret=$hook"
check "nor a secret below config" 'is no field' template --set "config.notifications.secrets.hook=$hook"
echo "$PASSED passed, $FAILED failed"
[ "$FAILED" = 0 ]
