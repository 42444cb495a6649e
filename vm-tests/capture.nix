# The capture daemon of a sensor that cannot reach its cluster.
{ machines, program, ... }:
{
  nodes.sensor = {
    imports = [ machines.sensor ];
    # Two NICs with a cable between them. The test framework would give both the same MAC address.
    virtualisation.qemu.options = [
      "-netdev hubport,id=mirror,hubid=1 -device virtio-net-pci,netdev=mirror,mac=52:54:00:13:00:01,romfile="
      "-netdev hubport,id=cable,hubid=1 -device virtio-net-pci,netdev=cable,mac=52:54:00:13:00:02,romfile="
    ];
  };
  script = _: ''
    flash_and_start({"server": "https://192.0.2.2:6443", "token": "unused"})
    sensor.wait_for_unit("multi-user.target")
    names = {link.get("address"): link["ifname"] for link in json.loads(sensor.succeed("ip -json link"))}
    mirror, cable = names["52:54:00:13:00:01"], names["52:54:00:13:00:02"]
    print(sensor.succeed(f"${program "trawl-testbed"} scenario capture --interface {mirror} --cable {cable} --mode zero-copy --disk-history"))

    with subtest("only mirror interfaces are made silent"):
        sensor.succeed(f"ethtool -k {mirror} | grep 'generic-receive-offload: off'", f"ip link show {mirror} | grep NOARP")
        sensor.succeed("journalctl -b -u 'trawl-mirror-interface@*' | grep 'enp0s20 is the management interface'")

    with subtest("a full disk leaves room for the system"):
        free, for_users = map(int, sensor.succeed("stat -f -c '%f %a' /var").split())
        assert free - for_users > free / 25, (free, for_users)
        sensor.succeed("stat -f -c %T /var/lib/nixos | grep -x tmpfs")
  '';
}
