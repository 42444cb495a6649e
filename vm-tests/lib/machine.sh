# shellcheck shell=bash
# Boots a small virtual machine without KVM, and reads what it says on its serial line.

VIRTIO_OPTIONS=disable-legacy=on,iommu_platform=on,romfile=
VM_PID='' PASSED=0 FAILED=0

# prepare_machine [COMMAND...]: sets WORK. At the exit the machine is ended, the command runs, and WORK is removed.
prepare_machine() {
  WORK=$(mktemp -d) AT_EXIT=("$@")
  trap remove_machine EXIT
  trap 'exit 130' INT
  trap 'exit 143' TERM
}

remove_machine() {
  local rc=$?
  trap - EXIT INT TERM
  [ -z "$VM_PID" ] || kill "$VM_PID" 2>/dev/null || true
  "${AT_EXIT[@]}" 2>/dev/null || true
  [ $rc = 0 ] || [ ! -s "$WORK/serial" ] || { say "the machine's last lines:"; tail -n 25 "$WORK/serial" >&2; }
  rm -rf "$WORK"
  exit $rc
}

# cables DRIVER...: sets CABLES to the options of QEMU for two NICs of each driver with a cable between them, and
# CABLE_PARAMETERS to what the function 'cable' in the machine finds them by.
cables() {
  local driver device port slot number=0
  CABLES=() CABLE_PARAMETERS=''
  for driver; do
    case $driver in
      igb) slot=1 device=igb,romfile= ;;
      e1000e) slot=2 device=e1000e,romfile= ;;
      vmxnet3) slot=5 device=vmxnet3,romfile= ;;
      virtio-net) slot=6 device=virtio-net-pci,$VIRTIO_OPTIONS ;;
      *) die "no NIC '$driver'; there are igb, e1000e, vmxnet3 and virtio-net" ;;
    esac
    number=$((number + 1))
    CABLE_PARAMETERS+=" trawl.cable.$driver=$number"
    for port in a b; do
      CABLES+=(-netdev "hubport,id=$driver-$port,hubid=$number" -device "$device,addr=$slot,netdev=$driver-$port,mac=02:00:00:01:0$number:0$port")
      # The virtual functions of an igb take two slots, 16 above its own.
      slot=$((slot + 2))
    done
  done
}

# boot CPUS PARAMETERS [OPTION...]: starts $WORK/initramfs on the kernel in KERNEL_DIR. The options are those of QEMU.
# What is written to descriptor 3 is the machine's input.
boot() {
  rm -f "$WORK/input"
  mkfifo "$WORK/input"
  : >"$WORK/serial"
  # The timer check makes the kernel panic when the host is busy.
  # With ERMS and FSRM the kernel copies with 'rep movsb', which is emulated byte by byte.
  "${QEMU[@]}" -machine q35 -accel 'tcg,thread=multi' -cpu max,erms=off,fsrm=off -m 1536 -smp "$1" -nodefaults -display none -serial stdio -no-reboot \
    -kernel "$KERNEL_DIR/vmlinuz" -initrd "$WORK/initramfs" -append "console=ttyS0 quiet panic=-1 no_timer_check $2" "${@:3}" \
    <"$WORK/input" >"$WORK/serial" 2>&1 &
  VM_PID=$!
  exec 3>"$WORK/input"
}

# wait_vm SECONDS WORD: until the machine says the word.
wait_vm() {
  local limit=$((SECONDS + $1)) over=''
  until grep -q "^vm: $2" "$WORK/serial"; do
    [ -z "$over" ] || die "the machine ended before it said '$2'"
    ! grep -q '^vm: failed' "$WORK/serial" || die "the machine failed"
    kill -0 "$VM_PID" 2>/dev/null || over=1
    [ $SECONDS -lt $limit ] || die "the machine did not say '$2' within $1 s"
    sleep 0.2
  done
}

# wait_for_power_off SECONDS: afterwards $WORK/said has the machine's lines.
wait_for_power_off() {
  wait_vm "$1" ended
  wait "$VM_PID" || die "QEMU ended with an error"
  VM_PID=''
  # The serial line ends its lines with a carriage return.
  tr -d '\r' <"$WORK/serial" >"$WORK/said"
}

# lines_of NAME TOPIC: the rest of the lines that begin with 'vm: NAME TOPIC'.
lines_of() { sed -n "s/^vm: $1 $2 //p" "$WORK/said"; }

# satisfies FILTER: tests the JSON on standard input. Without 'input', jq 1.6 would pass an empty one.
satisfies() { jq -en "input | $1" >/dev/null; }

# check WHAT COMMAND...
check() {
  local what=$1; shift
  if "$@"; then PASSED=$((PASSED + 1)); say "ok: $what"; else FAILED=$((FAILED + 1)); say "FAILED: $what"; fi
}

count_checks() {
  echo "$PASSED passed, $FAILED failed"
  [ $FAILED = 0 ]
}
