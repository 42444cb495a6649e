# shellcheck shell=bash
# Changes the settings of the interface $1 that reset its link, before captured attaches it. A driver may refuse each of
# them; `trawl-captured check` reports what is in effect.
interface=$1 sysfs=/sys/class/net/$1

if grep -qsxF -e "$interface" -e "$(<"$sysfs/address")" /run/trawl-node/management; then
  echo "$interface is the management interface, and stays as it is"
  exit 0
fi

try() { "$@" || echo "$interface: continuing after a failed command: $*"; }

try ethtool --features "$interface" gro off lro off
try ethtool --pause "$interface" autoneg off rx off tx off
# The first of two such lines is the maximum.
ring=$(ethtool --show-ring "$interface" | sed -n 's/^RX:\s*\([0-9]\+\)$/\1/p' | head -n 1)
[ -z "$ring" ] || try ethtool --set-ring "$interface" rx "$ring"
[ -z "$QUEUES" ] || try ethtool --set-channels "$interface" combined "$QUEUES"

read -ra cpus <<<"$IRQ_CPUS"
[ ${#cpus[@]} -gt 0 ] || exit 0
# With virtio they belong to the parent device.
irqs=$sysfs/device/msi_irqs turn=0
[ -d "$irqs" ] || irqs=$sysfs/device/../msi_irqs
for irq in "$irqs"/*; do
  try tee "/proc/irq/${irq##*/}/smp_affinity_list" <<<"${cpus[turn++ % ${#cpus[@]}]}"
done
