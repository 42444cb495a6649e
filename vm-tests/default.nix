# Tests on virtual machines with NixOS. What they check is in `trawl-testbed scenario`, which `vm-tests/appliance` runs too.
{ self, pkgs }:
let
  machines = import ./machines.nix;
  test =
    name:
    pkgs.lib.nameValuePair "vm-test-${name}" (
      pkgs.testers.runNixOSTest (
        import (./. + "/${name}.nix") { inherit self machines; }
        // {
          name = "trawl-${name}";
          defaults =
            { config, ... }:
            {
              imports = [ self.nixosModules.default ];
              environment.systemPackages = [ config.services.trawl.package ];
            };
        }
      )
    );
in
builtins.listToAttrs (
  map test [
    "capture"
    "embedded"
    "end-to-end"
    "mirror"
    "policy"
    "update"
  ]
)
