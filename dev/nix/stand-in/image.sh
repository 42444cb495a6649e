# shellcheck shell=bash
# The disk image in the two passes of NixOS: first the store and its hash, then the kernel image that names that hash.
export SOURCE_DATE_EPOCH=315532800

# The tools of builds, and what the package k3s brings.
UNNEEDED=(bin/{'containerd*',ctr,'python3*',umoci,'x86_64-linux-gnu-*'} include lib/{cni,'python3*'} sbin/runc 'share/perl*')
K3S_MODULES=(br_netfilter dummy ip_set_hash_{ip,net} ipt_REJECT nf_conntrack_netlink nfnetlink_{acct,log} nft_{chain_nat,compat,limit,log}
  vxlan xt_{addrtype,comment,conntrack,limit,mark,MASQUERADE,multiport,nat,nfacct,NFLOG,physdev,set,statistic,tcpudp})

# make_usr: the content of the store partition. Hard links of the Nix store reach it, as in NixOS.
make_usr() {
  mkdir -p usr/nix/store
  [ -n "$initrd" ] || { cp -r --preserve=links "$toplevel" usr/nix/store/; return; }
  tar -c -C / "${UNNEEDED[@]/#/--exclude=usr/}" usr | tar -x
  xargs cp -r --preserve=links -t usr/nix/store <"$closure/store-paths"
  cp -r --no-preserve=mode "$activatedEtc" usr/share/etc
  copy_modules usr autofs4 cls_bpf efivarfs exfat nls_ascii nls_cp437 nls_utf8 overlay sch_ingress veth vfat virtio_console virtio_net \
    ip{,6}t_rpfilter "${K3S_MODULES[@]}"
}

# kernel_image COMMAND-LINE
kernel_image() {
  [ -n "$initrd" ] || { echo "$1" >"$out/$name.efi"; return; }
  ukify build --linux=/kernel/vmlinuz --initrd="$initrd" --uname="$(ls /kernel/lib/modules)" --os-release="@$toplevel/os-release" \
    --cmdline="$1" --output="$out/$name.efi"
}

repart() {
  systemd-repart --definitions=repart.d --offline=yes --dry-run=no --sector-size=512 --json=short \
    --seed=1ba5eba1-1000-4000-8000-000000000001 "$@" "$out/$name.raw"
}

mkdir "$out"
cp -r --no-preserve=mode "$definitions" repart.d
make_usr
chmod -R u+w usr
echo "CopyFiles=$PWD/usr:/" >>repart.d/20-store.conf
hash=$(repart --empty=create --size=auto --defer-partitions=esp | jq -er 'map(.roothash // empty)[0]')
# The emulator translates the code of each program once, unless its addresses change. DAMON would take a third of a CPU.
kernel_image "root=fstab loglevel=4 mitigations=off norandmaps init_on_alloc=0 damon_stat.enabled=0 $kernelParams usrhash=$hash"
echo "CopyFiles=$out/$name.efi:/EFI/Linux/$name.efi" >>repart.d/00-esp.conf
repart --split=yes >"$out/repart-output.json"
