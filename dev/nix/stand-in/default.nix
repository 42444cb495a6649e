# The outputs of the flake, with stand-ins for its inputs. dev/lib/stand-in.sh provides the sandbox that they build in.
{
  # With the real Suricata and k3s. Otherwise an image has the partitions and little in them, and builds in seconds.
  isBootable ? false,
  # The real library of nixpkgs can take its place, to compare the two.
  lib ? import ./lib.nix,
}:
let
  systems = [
    "aarch64-darwin"
    "aarch64-linux"
    "x86_64-darwin"
    "x86_64-linux"
  ];
  declarations = import ./declarations.nix lib;

  nixosSystem =
    { modules }:
    lib.evalModules {
      modules = [
        declarations
        ./firewall.nix
        ./k3s.nix
        ./nixos.nix
        ./openssh.nix
      ]
      # module-system.nix passes `pkgs` itself, and the real library does not.
      ++ lib.optional (lib ? modules) (
        { config, ... }: { _module.args = { inherit (config.nixpkgs) pkgs; }; }
      )
      ++ modules;
      specialArgs.modulesPath = toString ./modules;
    };

  nixpkgs = {
    inherit ((lib.importJSON ../../../flake.lock).nodes.nixpkgs.locked) lastModified;
    lib = lib // {
      inherit nixosSystem;
    };
    legacyPackages = lib.genAttrs systems (
      system:
      let
        pkgs = import ./packages.nix { inherit isBootable lib system; } // {
          testers.runNixOSTest = import ./test.nix { inherit nixosSystem pkgs; };
        };
      in
      pkgs
    );
  };

  # Nothing is compiled: a package has the programs that cargo has built outside.
  crane.mkLib =
    pkgs:
    let
      build =
        arguments:
        pkgs.runCommand arguments.pname
          {
            nativeBuildInputs = [ pkgs.binutils ];
            passthru = { inherit arguments; };
          }
          ''
            mkdir -p $out/bin
            for program in /programs/{trawl*,crdgen}; do strip -o $out/bin/''${program##*/} $program; done
          '';
    in
    lib.genAttrs [
      "buildDepsOnly"
      "buildPackage"
      "cargoClippy"
      "cargoDeny"
      "cargoDoc"
      "cargoFmt"
      "cargoNextest"
      "mkCargoDerivation"
    ] (_: build)
    // {
      devShell = arguments: pkgs.writeText "shell" (toString arguments.packages);
    };

  self = (import ../../../flake.nix).outputs { inherit self nixpkgs crane; } // {
    inputs = { inherit nixpkgs; };
  };
in
self
