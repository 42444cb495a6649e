# shellcheck shell=bash
# What activation does on NixOS: it makes /etc.

cp -r --no-preserve=mode /userland-etc "$out"
cd "$out" || exit
rm -rf machine-id hostname os-release resolv.conf ssh systemd/system
cp -rT --remove-destination --no-preserve=mode "$toplevel" .
ln -s /run/systemd/resolve/stub-resolv.conf resolv.conf
# On NixOS only the configuration enables a unit.
install -D /dev/stdin systemd/system-preset/00-nixos.preset <<<'ignore *'
mkdir -p systemd/system-generators
ln -s /dev/null systemd/system-generators/systemd-ssh-generator
cd systemd/system || exit
for unit in ldconfig systemd-{binfmt,boot-update,firstboot,hwdb-update,journal-catalog-update,machine-id-commit,update-done}; do ln -s /dev/null "$unit.service"; done
mkdir -p {multi-user,network-online,sysinit}.target.wants
ln -s /usr/lib/systemd/system/dbus-broker.service dbus.service
ln -s /usr/lib/systemd/system/systemd-networkd.service multi-user.target.wants/
ln -s /usr/lib/systemd/system/systemd-networkd-wait-online.service network-online.target.wants/
ln -s /usr/lib/systemd/system/systemd-{resolved,timesyncd}.service sysinit.target.wants/
