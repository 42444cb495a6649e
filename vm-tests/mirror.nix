{ machines, ... }:
{
  nodes = { inherit (machines) control device; };
  testScript = machines.startCluster + ''
    device.succeed("trawl-testbed scenario mirror --address 192.168.1.3", timeout=3000)
  '';
}
