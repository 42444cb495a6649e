# The NixOS tests. `vm-tests/appliance` runs the same scripts on the stand-in for nixpkgs.
{ self, pkgs }:
let
  machines = import ./machines.nix self;
  prelude = import ./prelude.nix pkgs;
  # An image has all programs, but not all in its PATH.
  program = name: "PATH=$PATH:${self.packages.${pkgs.stdenv.hostPlatform.system}.trawl}/bin ${name}";

  runTest =
    name:
    let
      test = import (./. + "/${name}.nix") { inherit machines pkgs program; };
    in
    pkgs.testers.runNixOSTest {
      name = "trawl-${name}";
      inherit (test) nodes;
      defaults.imports = [ self.nixosModules.default ];
      testScript =
        { nodes, ... }:
        ''
          ${prelude nodes}
          ${test.script nodes}
          for node in machines:
              node.wait_for_unit("firewall.service")
        '';
    };
in
builtins.listToAttrs (
  map (name: pkgs.lib.nameValuePair "vm-test-${name}" (runTest name)) [
    "capture"
    "embedded"
    "end-to-end"
    "mirror"
    "policy"
    "update"
  ]
)
