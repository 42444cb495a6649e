# The modules of the flake `self`. Each declares all options of `services.trawl`. `default` enables nothing, `sensor` is the
# image, and the others enable their part.
self:
let
  packages =
    {
      config,
      lib,
      pkgs,
      ...
    }:
    let
      inherit (pkgs.stdenv.hostPlatform) system;
      inherit (self.inputs) nixpkgs;
      inherit (config.services.trawl) analyzers cluster;
      built = self.packages.${system};
      # With the flake's nixpkgs, so that the same analyzers give the digests of the flake's `manifests` on any NixOS.
      containers = import ../images/containers.nix {
        inherit analyzers;
        inherit (built) trawl;
        pkgs = nixpkgs.legacyPackages.${system};
      };
      software = import ../images/software.nix { inherit analyzers nixpkgs; };
    in
    {
      # Makes several imports of it count as one.
      key = "trawl-packages";
      config.services.trawl = {
        package = lib.mkDefault built.trawl;
        analyzers.suricata.package = lib.mkDefault (builtins.head built.oci-suricata.packages);
        analyzers.zeek.package = lib.mkDefault (builtins.head built.oci-zeek.packages);
        cluster.deployment = lib.mkDefault containers.manifests;
        cluster.images = builtins.concatMap (images: images.archives) [
          containers.oci-trawl
          containers.oci-search
          containers.oci-suricata
          containers.oci-zeek
        ];
      };
      config.system.build = { inherit software; };
      config.environment.etc = lib.mkIf cluster.enable {
        "trawl/software.json".text = builtins.toJSON software;
      };
    };

  default.imports = [
    packages
    ./archive-key.nix
    ./assertions.nix
    ./captured.nix
    ./cluster.nix
    ./firewall.nix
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
