# The container images, the manifests that name them, and the disk images with their updates.
{
  self,
  pkgs,
  nixosSystem,
  trawl,
}:
let
  # Lets an overlay in site.nix reach the analyzers. The modules' own default is the result of this evaluation.
  patchedAnalyzers =
    { lib, pkgs, ... }:
    let
      analyzers = import ./analyzers.nix pkgs;
    in
    {
      services.trawl.analyzers = {
        suricata.package = lib.mkOverride 999 analyzers.suricata;
        zeek.package = lib.mkOverride 999 analyzers.zeek;
      };
    };
  sensor =
    mode:
    (nixosSystem {
      modules = [
        self.nixosModules.sensor
        patchedAnalyzers
        ./site.nix
        {
          nixpkgs.pkgs = pkgs;
          services.trawl.cluster = { inherit mode; };
        }
      ];
    }).config;
  join = sensor "join";

  outputsOf = name: config: {
    "${name}-image" = config.system.build.disk // {
      inherit (config.system.build) software;
    };
    "${name}-update" = config.system.build.update;
    "${name}-sbom" = import ./sbom.nix { inherit config pkgs; };
  };
in
import ./containers.nix {
  inherit pkgs trawl;
  inherit (join.services.trawl) analyzers;
}
// outputsOf "sensor" join
// outputsOf "sensor-embedded" (sensor "embedded")
// {
  crds = pkgs.runCommand "trawl-crds" { } "cp -r ${../crds} $out";
}
