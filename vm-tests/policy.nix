{ machines, pkgs, ... }:
{
  nodes.control = {
    imports = [ machines.control ];
    virtualisation.interfaces.mirror0.vlan = 2;
    services.trawl.captured.mirrorInterfaces = [ "mirror0" ];
    # Only the stand-in for nixpkgs has this package.
    services.trawl.analyzers.zeek.package = pkgs.lib.mkIf (pkgs ? zeek-stand-in) pkgs.zeek-stand-in;
  };
  nodes.device = machines.device;
  script = _: ''
    start_cluster()
    print(device.succeed("trawl-testbed scenario policy --node control --interface mirror0 --cable cable0"))

    with subtest("Zeek reads the same packets"):
        device.succeed("""kubectl -n trawl-system patch networktap appliance --type merge --patch '
            spec: {analyzers: {zeek: {enabled: true, resources: {requests: {cpu: 100m, memory: 256Mi}, limits: {cpu: "1", memory: 1Gi}}}}}'""")
        configure_cable_interface()
        # Zeek logs a flow after a minute of silence, so each try opens a new one.
        device.wait_until_succeeds("echo >/dev/udp/10.9.0.2/7777; sleep 3; trawlctl -n trawl-system search --type connection --port 7777 -o json | grep -i zeek")
  '';
}
