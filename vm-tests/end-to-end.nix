{ machines, ... }:
{
  nodes = {
    inherit (machines) device;
    # An embedded installation stores in a directory, which a second node must share.
    control = {
      imports = [ machines.control ];
      networking.firewall.allowedTCPPorts = [ 2049 ];
      networking.firewall.allowedUDPPorts = [ 8472 ];
      services.nfs.server = {
        enable = true;
        exports = "/var/lib/trawl/captures 192.168.1.2(rw,no_root_squash,fsid=0)";
      };
    };
    sensor = { lib, ... }: {
      imports = [ machines.sensor ];
      boot.supportedFilesystems.nfs = true;
      # It joins when the control plane has its pods, and the directory is mounted.
      systemd.services.k3s.wantedBy = lib.mkForce [ ];
    };
    traffic = {
      virtualisation.interfaces.out0.vlan = 3;
      services.trawl.testbed = {
        enable = true;
        trafficInterface = "out0";
      };
    };
  };
  testScript = machines.startCluster + ''
    sensor.wait_until_succeeds("mount -t nfs4 192.168.1.1:/ /var/lib/trawl/captures")
    control.wait_until_succeeds("kubectl -n trawl-system wait deployment/trawl-{operator,gateway} --for=condition=Available")
    sensor.succeed("systemctl start k3s")
    device.succeed("trawl-testbed scenario end-to-end --node sensor --interface mirror0 --cable cable0 --source source0 --address 192.168.1.3", timeout=3000)
  '';
}
