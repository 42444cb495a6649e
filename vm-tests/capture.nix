{ machines, ... }:
{
  nodes.sensor = {
    imports = [ machines.capturing ];
    # By hand, because the test framework gives two NICs of one machine and VLAN the same MAC address.
    virtualisation.qemu.options = [
      "-device virtio-net-pci,netdev=cable,mac=52:54:00:13:02:01"
      ''-netdev vde,id=cable,sock="$QEMU_VDE_SOCKET_2"''
    ];
    services.udev.extraRules = ''
      ACTION=="add", SUBSYSTEM=="net", ATTR{address}=="52:54:00:13:02:01", NAME="cable0"
    '';
    networking.useNetworkd = true;
    services.trawl.testbed.enable = true;
  };
  testScript = ''
    sensor.wait_for_unit("multi-user.target")
    sensor.succeed("trawl-testbed scenario capture --interface mirror0 --cable cable0")
  '';
}
