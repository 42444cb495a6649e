{ machines, ... }:
{
  nodes = { inherit (machines) control device; };
  script = _: ''
    start_cluster()
    print(device.succeed("trawl-testbed scenario mirror --address 192.0.2.1"))
  '';
}
