# shellcheck shell=bash disable=SC2086,SC2206 # lists that nixos.nix sets
# An initrd with Debian's programs, and only such units as that of NixOS has.

UNITS=({basic,emergency,final,initrd,initrd-{fs,root-device,root-fs,switch-root},local-fs,local-fs-pre,paths,reboot}.target
  {shutdown,slices,sockets,swap,sysinit,timers,umount,veritysetup,veritysetup-pre}.target
  {initrd-{cleanup,parse-etc,switch-root},kmod-static-nodes,modprobe@}.service
  systemd-{fsck@,journald,modules-load,reboot,sysctl,tmpfiles-setup-dev,tmpfiles-setup-dev-early,udev-trigger,udevd}.service
  systemd-{journald,journald-dev-log,udevd-control,udevd-kernel,udevd-varlink}.socket $moreUnits)
PROGRAMS=(bin/{bash,cp,kmod,ln,mkdir,mount,sh,systemctl,systemd-repart,systemd-tmpfiles,udevadm,umount}
  sbin/{blkid,chroot,dmsetup,fsck,fsck.ext4,mkfs.ext4,modprobe}
  lib/systemd/systemd{,-executor,-fsck,-journald,-modules-load,-shutdown,-sysctl,-sysroot-fstab-check,-udevd,-veritysetup}
  lib/systemd/system-generators/systemd-{fstab,veritysetup}-generator
  # systemd opens these at run time.
  lib/x86_64-linux-gnu/lib{acl.so.1,blkid.so.1,crypto.so.3,cryptsetup.so.12,fdisk.so.1,kmod.so.2,mount.so.1,seccomp.so.2})

mkdir -p root/{dev,proc,run,sys,tmp,usr/{bin,lib,lib64,sbin},var}
cd root || exit
ln -s usr/{bin,lib,lib64,sbin} .
ln -s usr/lib/systemd/systemd init
for program in "${PROGRAMS[@]/#//usr/}"; do
  echo "$program"
  ldd "$program" | grep -o '/[^ :]*'
done | sort -u | while read -r file; do install -D "$file" ".$file"; done
for unit in "${UNITS[@]}"; do
  for file in /usr/lib/systemd/system/{,{sockets,sysinit}.target.wants/}"$unit"; do
    [ ! -e "$file" ] || cp -P --parents "$file" .
  done
done
cp -r --parents /usr/lib/udev/rules.d .
xargs cp -r --parents -t . <"$closure/store-paths"
copy_modules usr dm_verity erofs sd_mod xhci_pci $moreModules

cp -r --no-preserve=mode "$initrdFiles" etc
ln -s os-release etc/initrd-release
echo 'root:x:0:0::/:/bin/sh' >etc/passwd
cp /userland-etc/group etc/
install -D /dev/stdin etc/modules-load.d/nixos.conf <<<dm_verity
printf '%s\n' '[Manager]' 'ManagerEnvironment=SYSTEMD_SYSROOT_FSTAB=/etc/sysroot-fstab' \
  'DefaultEnvironment=SYSTEMD_SYSROOT_FSTAB=/etc/sysroot-fstab' >etc/systemd/system.conf

cd etc/systemd/system || exit
ln -s /usr/lib/systemd/system/initrd.target default.target
printf '%s\n' '[Service]' 'ExecStart=' 'ExecStart=systemd-repart --definitions=/etc/repart.d --dry-run=no --empty=refuse' \
  >systemd-repart.service.d/nixos.conf
cat >emergency.service <<'UNIT'
[Unit]
DefaultDependencies=no
ConditionKernelCommandLine=boot.panic_on_fail
[Service]
ExecStart=/bin/sh -c 'echo c >/proc/sysrq-trigger'
UNIT
mkdir initrd-switch-root.service.d
cat >initrd-switch-root.service.d/activation.conf <<'UNIT'
[Service]
ExecStartPre=/bin/bash -ec 'ln -s usr/{bin,lib,lib64,sbin} /sysroot; cp -rT /sysroot/usr/share/etc /sysroot/etc'
UNIT
cd ../../.. || exit
find . -exec touch --no-dereference --date=@1 {} +
find . -print0 | sort -z | cpio --quiet --null --create --format=newc --owner=0:0 --reproducible | zstd --quiet -o "$out"
