# shellcheck shell=bash
# Completes the root of a container, which is the current directory, and starts systemd in it. Callers are in new namespaces.

# mount_devices CONSOLE-FILE: no disk, clock or watchdog of the host is in reach.
mount_devices() {
  mount -t tmpfs -o mode=0755 dev dev
  cp -a /dev/{full,null,random,tty,urandom,zero} dev/
  mkdir dev/pts
  mount -t devpts -o newinstance,ptmxmode=0666 devpts dev/pts
  ln -s pts/ptmx dev/ptmx
  ln -s null dev/kmsg
  install -D /dev/stdin etc/systemd/journald.conf.d/container.conf <<<$'[Journal]\nReadKMsg=no\nAudit='
  touch "$1" dev/console
  mount --bind "$1" dev/console
}

# mount_kernel: the settings of the host's kernel are read-only.
mount_kernel() {
  mount -t proc proc proc
  mount --bind proc/sys/net proc/sys/net
  mount --rbind proc/sys proc/sys
  mount -o remount,bind,ro proc/sys
  [ ! -e proc/sysrq-trigger ] || mount --bind -o ro proc/sysrq-trigger proc/sysrq-trigger
  # A read-only /sys also tells systemd that there is no udev.
  mount -t sysfs -o ro sysfs sys
  mount -t cgroup2 cgroup2 sys/fs/cgroup
}

start_systemd() {
  pivot_root . .
  umount --lazy .
  cd /
  hash -r
  mount --make-rshared /
  exec env -i container=trawl setpriv --bounding-set=-sys_time,-sys_module,-sys_boot,-sys_rawio,-syslog,-wake_alarm /usr/lib/systemd/systemd \
    --unit=multi-user.target
}
