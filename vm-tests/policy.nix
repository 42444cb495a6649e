{ machines, ... }:
{
  nodes = { inherit (machines) control device; };
  testScript = machines.startCluster + ''
    device.succeed("trawl-testbed scenario policy --node control --interface mirror0 --cable cable0", timeout=3000)
  '';
}
