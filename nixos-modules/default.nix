# The modules of the flake `self`. Each declares all options of `services.trawl`. `default` enables nothing, `sensor` is the
# image, and the others enable their part.
self:
let
  packages =
    { lib, pkgs, ... }:
    let
      built = self.packages.${pkgs.stdenv.hostPlatform.system};
    in
    {
      # Makes several imports of it count as one.
      key = "trawl-packages";
      config.services.trawl = {
        package = lib.mkDefault built.trawl;
        cluster.deployment = lib.mkDefault built.manifests;
        cluster.images = builtins.concatMap (images: images.archives) [
          built.oci-trawl
          built.oci-search
          built.oci-suricata
          built.oci-zeek
        ];
      };
    };

  default.imports = [
    packages
    ./assertions.nix
    ./captured.nix
    ./cluster.nix
    ./first-boot.nix
    ./installation.nix
    ./options.nix
    ./programs.nix
    ./testbed.nix
    ./update.nix
  ];

  enabling =
    part:
    { lib, ... }:
    {
      imports = [ default ];
      services.trawl.${part}.enable = lib.mkDefault true;
    };
in
{
  inherit default;
  captured = enabling "captured";
  cluster.imports = map enabling [
    "captured"
    "cluster"
    "firstBoot"
  ];
  firstBoot = enabling "firstBoot";
  sensor.imports = [
    default
    ../images/sensor.nix
  ];
  testbed = enabling "testbed";
}
