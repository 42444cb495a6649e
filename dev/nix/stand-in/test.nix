# In place of runNixOSTest. The result is the script, and `description` has all that vm-tests/stand-in/driver.py needs to run it.
{ nixosSystem, pkgs }:
test:
let
  nodes = builtins.mapAttrs (
    _: node:
    (nixosSystem {
      modules = [
        { nixpkgs.pkgs = pkgs; }
        test.defaults
        node
      ];
    }).config
  ) test.nodes;
  script = test.testScript { inherit nodes; };

  describe =
    _:
    { system, virtualisation, ... }:
    {
      inherit (virtualisation) cores memorySize;
      inherit (virtualisation.qemu) options;
      vlans = builtins.mapAttrs (_: { vlan }: vlan) virtualisation.interfaces;
      # A node without a disk image runs as a container.
      etc = if virtualisation.directBoot.enable == false then null else system.build.activatedEtc;
    };
in
pkgs.writeText test.name (builtins.unsafeDiscardStringContext script)
// {
  inherit nodes;
  description = pkgs.writeText "${test.name}.json" (
    builtins.toJSON {
      nodes = builtins.mapAttrs describe nodes;
      script = pkgs.writeText "${test.name}.py" script;
    }
  );
}
