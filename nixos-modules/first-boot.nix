# What differs from machine to machine. trawl-appliance turns trawl.json into files in /run/trawl-node and
# /run/systemd/network, and reports on the consoles.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (config.services.trawl)
    package
    captured
    cluster
    update
    ;
  cfg = config.services.trawl.firstBoot;
in
{
  config = lib.mkIf cfg.enable {
    environment.systemPackages = [ package ];
    environment.etc."trawl/appliance.json".text = builtins.toJSON {
      inherit (cfg) file;
      inherit (captured) mirrorInterfaces;
      mode = if cluster.enable then cluster.mode else null;
      kubectl =
        if cluster.enable && cluster.mode == "embedded" then
          "${config.services.k3s.package}/bin/kubectl"
        else
          null;
      image =
        if cfg.minDiskGiB == null then
          null
        else
          {
            inherit (config.system.image) id version;
            minDiskGib = cfg.minDiskGiB;
            hasUpdates = update.enable;
          };
    };

    networking.useNetworkd = true;
    # A request on a mirror port would give the sensor away.
    networking.useDHCP = false;

    systemd.services.trawl-first-boot = {
      description = "Configuration of this sensor";
      wantedBy = [ "multi-user.target" ];
      wants = [ "network-pre.target" ];
      before = [ "network-pre.target" ];
      unitConfig.WantsMountsFor = dirOf cfg.file;
      serviceConfig = {
        Type = "oneshot";
        RemainAfterExit = true;
        ExecStart = "${package}/bin/trawl-appliance configure";
        ImportCredential = "trawl.config";
        # Not /run/trawl, which pods can read.
        RuntimeDirectory = "trawl-node";
        RuntimeDirectoryMode = "0700";
        # After a failure too: the status needs the file that was refused.
        RuntimeDirectoryPreserve = true;
      };
    };

    systemd.services.trawl-console = {
      description = "Status of this sensor on its consoles";
      wantedBy = [ "multi-user.target" ];
      after = [
        "trawl-first-boot.service"
        "trawl-captured.service"
      ];
      path = [ pkgs.iproute2 ];
      serviceConfig = {
        ExecStart = "${package}/bin/trawl-appliance console";
        Restart = "always";
        RestartSec = 10;
        CapabilityBoundingSet = "";
        NoNewPrivileges = true;
        ProtectHome = true;
        # Not "strict", under which /var would be reported as read-only.
        ProtectSystem = "full";
        SupplementaryGroups = lib.optional captured.enable "trawl-sensors";
      };
    };
  };
}
