{ machines, ... }:
{
  nodes.control = {
    imports = [ machines.control ];
    virtualisation.interfaces.mirror0.vlan = 2;
    services.trawl.captured.mirrorInterfaces = [ "mirror0" ];
  };
  nodes.device = machines.device;
  script = _: ''
    start_cluster()
    print(device.succeed("trawl-testbed scenario policy --node control --interface mirror0 --cable cable0"))
  '';
}
