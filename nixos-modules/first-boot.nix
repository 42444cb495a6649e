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
  isImage = cfg.minDiskGiB != null;
  isEmbedded = cluster.enable && cluster.mode == "embedded";

  programs = [
    config.networking.firewall.package
    config.system.build.archiveKey
    config.systemd.package
    pkgs.coreutils
    pkgs.dosfstools
    pkgs.e2fsprogs
    pkgs.ethtool
    pkgs.gnupg
    pkgs.iproute2
    pkgs.mtools
    pkgs.util-linux
  ]
  ++ lib.optional isEmbedded pkgs.sqlite;

  # A step of the boot that k3s waits for. If it fails, the status says so and the rest starts anyway.
  step = description: command: {
    inherit description;
    wantedBy = [ "multi-user.target" ];
    after = [ "trawl-first-boot.service" ];
    before = [ "k3s.service" ];
    serviceConfig = {
      Type = "oneshot";
      RemainAfterExit = true;
      ExecStart = "${package}/bin/trawl-appliance ${command}";
    };
  };
in
{
  config = lib.mkIf cfg.enable {
    environment.etc."trawl/appliance.json".text = builtins.toJSON {
      inherit (cfg) file;
      inherit (captured) mirrorInterfaces;
      leastCapturedMemoryMib =
        if captured.enable && captured.historyFromMemory then captured.memoryMaxMiB else null;
      reserved = {
        memoryMib = captured.memoryMaxMiB;
        millicores = if captured.reservedMillicores == null then 0 else captured.reservedMillicores;
      };
      mode = if cluster.enable then cluster.mode else null;
      acceptsUsb = isImage && cfg.acceptUsb;
      searchPath = lib.makeBinPath programs;
      image =
        if !isImage then
          null
        else
          {
            inherit (config.system.image) id version;
            minDiskGib = cfg.minDiskGiB;
            updateUrl = if update.enable then update.url else null;
            updateKeyring = if update.enable then "${update.keyring}" else null;
            rebootsAfterUpdate = update.reboot;
            sysupdate = "${config.systemd.package}/lib/systemd/systemd-sysupdate";
          };
    };

    networking.useNetworkd = true;
    # A request on a mirror port would give the sensor away.
    networking.useDHCP = false;

    systemd.services.trawl-first-boot = {
      description = "Configuration of this sensor";
      wantedBy = [ "multi-user.target" ];
      wants = [ "network-pre.target" ];
      # A USB stick is looked for among the devices that udev has seen.
      after = [ "systemd-udev-trigger.service" ];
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

    systemd.services.trawl-storage = step "Data disk of this sensor" "prepare-storage";
    systemd.services.trawl-auto-install =
      step "Installation on the disk that trawl.json names" "auto-install"
      // {
        unitConfig.WantsMountsFor = "/boot";
      };

    systemd.services.trawl-console = {
      description = "Status of this sensor on its consoles";
      wantedBy = [ "multi-user.target" ];
      after = [ "trawl-first-boot.service" ];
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
