# What image/repart.nix of NixOS and its verity store define. The store partition has Debian's /usr beside nix/store.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (import ../../files.nix { inherit lib pkgs; }) ini tree;
  inherit (config.system) build;
  cfg = config.image.repart;
  ids = cfg.verityStore.partitionIds;

  definition =
    name: partition:
    let
      copies = lib.mapAttrsToList (target: { source }: "${source}:${target}") partition.contents;
    in
    lib.nameValuePair "${name}.conf" (ini {
      Partition = partition.repartConfig // {
        CopyFiles = copies;
      };
    });
in
{
  image.baseName = "${cfg.name}_${config.system.image.version}";
  system.boot.loader.ukiFile = "${config.image.baseName}.efi";

  image.repart = {
    verityStore.partitionIds = {
      esp = "00-esp";
      store-verity = "10-store-verity";
      store = "20-store";
    };
    partitions.${ids.store-verity}.repartConfig = {
      Type = "usr-verity";
      Verity = "hash";
      VerityMatchKey = "store";
      Minimize = lib.mkDefault "best";
    };
    partitions.${ids.store}.repartConfig = {
      Type = "usr";
      Verity = "data";
      VerityMatchKey = "store";
      Format = "erofs";
      Minimize = lib.mkDefault "best";
    };
  };

  system.build = rec {
    uki = finalImage;
    finalImage =
      assert cfg.split && cfg.verityStore.enable;
      pkgs.withAllPrograms config.image.baseName {
        inherit (build) toplevel;
        PATH = "${cfg.package}/bin:/usr/bin:/usr/sbin";
        initrd = if pkgs.isBootable then build.initrd else "";
        activatedEtc = if pkgs.isBootable then build.activatedEtc else "";
        inherit (config.boot) kernelParams;
        definitions = tree "repart.d" (lib.mapAttrs' definition cfg.partitions);
        closure = pkgs.closureInfo { rootPaths = [ build.toplevel ]; };
        SYSTEMD_REPART_MKFS_OPTIONS_EROFS = cfg.mkfsOptions.erofs ++ [ "--all-root" ];
      } ". ${../../modules.sh}; . ${../../image.sh}";
  };
}
