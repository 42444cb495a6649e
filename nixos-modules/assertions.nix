# What the types of single options cannot refuse.
{ config, lib, ... }:
let
  inherit (config.services.trawl)
    captured
    cluster
    firstBoot
    update
    ;
  inherit (config.system.image) version;
  require = assertion: message: {
    inherit assertion;
    message = "services.trawl: ${message}";
  };
  neededMiB = captured.historyMiB + 128;
  isArchive = image: builtins.match ".*[.]tar([.]gz|[.]zst)?" image.name != null;
in
{
  assertions = [
    (require (captured.enable -> captured.memoryMaxMiB >= neededMiB)
      "captured.memoryMaxMiB must be at least ${toString neededMiB}, for one tap with this captured.historyMiB"
    )
    (require (lib.unique captured.cpus == captured.cpus) "captured.cpus names a CPU twice")
    (require (
      captured.enable && captured.mirrorInterfaces != [ ] -> config.systemd.network.enable
    ) "captured.mirrorInterfaces are configured by systemd-networkd; set networking.useNetworkd")
    (require (
      cluster.enable -> captured.enable
    ) "cluster needs captured.enable, because the DaemonSet does not run on an appliance")
    (require (
      cluster.enable -> firstBoot.enable
    ) "cluster needs firstBoot.enable, which reads the name of the node and its token")
    (require (cluster.mode == "join" -> cluster.manifests == { } && cluster.configuration == { })
      "cluster.manifests and cluster.configuration need cluster.mode = \"embedded\"; a node that joins applies nothing"
    )
    (require (
      cluster.enable -> builtins.all isArchive cluster.images
    ) "the names of cluster.images must end in .tar, .tar.gz or .tar.zst; k3s ignores others")
    (require (
      update.enable -> update.url != null && update.keyring != null
    ) "update needs update.url and update.keyring")
    (require (update.enable -> captured.enable && firstBoot.enable && firstBoot.minDiskGiB != null)
      "update works only in the image; import nixosModules.sensor, and leave captured and firstBoot enabled"
    )
    # It is part of a partition label of 36 characters, and `+` begins the boot counter in the name of a kernel image.
    (require
      (
        firstBoot.minDiskGiB != null
        -> builtins.match "[0-9][A-Za-z0-9.~-]{0,23}" (toString version) != null
      )
      "system.image.version must begin with a digit, and have at most 24 letters, digits, dots, tildes and dashes"
    )
  ];
}
