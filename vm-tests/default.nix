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
          defaults.imports = [ self.nixosModules.default ];
        }
      )
    );
in
builtins.listToAttrs (
  map test [
    "capture"
    "end-to-end"
    "mirror"
    "policy"
    "update"
  ]
)
