# shellcheck shell=bash
# Changes the settings of the interface $1 that reset its link, before captured attaches it. A driver may refuse each of
# them; `trawl-captured check` reports what is in effect.
interface=$1 sysfs=/sys/class/net/$1

if grep -qsxF -e "$interface" -e "$(<"$sysfs/address")" /run/trawl-node/management; then
  echo "$interface is the management interface, and stays as it is"
  exit 0
fi

try() { "$@" || echo "$interface: continuing after a failed command: $*"; }

# Mirrored packets must not reach the host's services or be routed, even where the firewall has no reverse-path filter.
try tee "/proc/sys/net/ipv4/conf/$interface/rp_filter" <<<1
try tee "/proc/sys/net/ipv6/conf/$interface/disable_ipv6" <<<1

try ethtool --features "$interface" gro off lro off
# igb keeps pause frames while it negotiates them, and i40e and ice refuse to stop negotiating.
ethtool --pause "$interface" autoneg off rx off tx off 2>/dev/null || try ethtool --pause "$interface" rx off tx off
# The sizing only lowers the number of queues, and yields to a number that the image or trawl.json states.
queues=("$sysfs"/queues/rx-*)
if [[ -z $QUEUES && ,${TAP_INTERFACES:-}, == *",$interface,"* && ${#queues[@]} -gt $TAP_MAX_QUEUES ]]; then
  QUEUES=$TAP_MAX_QUEUES
fi
[ -z "$QUEUES" ] || try ethtool --set-channels "$interface" combined "$QUEUES"

# In zero-copy mode captured fills the rings, up to 32768 descriptors in all queues together.
queues=("$sysfs"/queues/rx-*) ring=4096
while [ $ring -gt 512 ] && [ $((ring * ${#queues[@]})) -gt 32768 ]; do ring=$((ring / 2)); done
# The first of two such lines is the maximum.
largest=$(ethtool --show-ring "$interface" | sed -n 's/^RX:\s*\([0-9]\+\)$/\1/p' | head -n 1)
[ -z "$largest" ] || try ethtool --set-ring "$interface" rx $((largest < ring ? largest : ring))

read -ra cpus <<<"$IRQ_CPUS"
[ ${#cpus[@]} -gt 0 ] || exit 0
# With virtio they belong to the parent device.
irqs=$sysfs/device/msi_irqs turn=0
[ -d "$irqs" ] || irqs=$sysfs/device/../msi_irqs
for irq in "$irqs"/*; do
  try tee "/proc/irq/${irq##*/}/smp_affinity_list" <<<"${cpus[turn++ % ${#cpus[@]}]}"
done
