# Updates of images/sensor.nix. systemd-sysupdate writes a new version into the other slot, systemd-boot counts its boots,
# and trawl-appliance decides whether it is good.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  cfg = config.services.trawl.update;
  inherit (config.system.image) id;
  appliance = "${config.services.trawl.package}/bin/trawl-appliance";
  isImage =
    config.services.trawl.firstBoot.enable && config.services.trawl.firstBoot.minDiskGiB != null;

  transfer = pattern: target: {
    Transfer.ProtectVersion = "%A";
    Source = {
      Type = "url-file";
      # trawl-appliance puts the source of trawl.json, or a directory, in its place.
      Path = if cfg.url == null then "https://updates.invalid/" else cfg.url;
      MatchPattern = pattern;
    };
    Target = target;
  };
  # The kernel image finds its slot by partition UUIDs, which the names of the files carry.
  partition =
    part: type:
    transfer "${id}_@v_@u.${part}" {
      Type = "partition";
      Path = "auto";
      MatchPartitionType = type;
      MatchPattern = "${part}_@v";
      ReadOnly = 1;
    };
in
{
  config = lib.mkIf isImage {
    environment.etc."systemd/import-pubring.pgp".source = "/run/trawl-node/update-key.pgp";

    systemd.sysupdate.enable = true;
    systemd.sysupdate.transfers = {
      "10-hash" = partition "hash" "usr-verity";
      "20-store" = partition "store" "usr";
      # Last, because it makes the new slot boot.
      "30-kernel" = transfer "${id}_@v.efi" {
        Type = "regular-file";
        Path = "/EFI/Linux";
        PathRelativeTo = "esp";
        MatchPattern = [
          "${id}_@v+@l-@d.efi"
          "${id}_@v+@l.efi"
          "${id}_@v.efi"
        ];
        Mode = "0444";
        TriesLeft = cfg.tries;
        TriesDone = 0;
        InstancesMax = 2;
      };
    };

    # Turns off systemd's own timer, which has the second name in systemd 262.
    systemd.timers.systemd-sysupdate.wantedBy = lib.mkForce [ ];
    systemd.timers.systemd-sysupdate-update.wantedBy = lib.mkForce [ ];
    systemd.timers.trawl-update = {
      description = "Check for a new version of this sensor";
      wantedBy = [ "timers.target" ];
      timerConfig = {
        OnCalendar = cfg.schedule;
        RandomizedDelaySec = "1h";
      };
    };

    systemd.services.trawl-update = {
      description = "Update of this sensor";
      wants = [ "network-online.target" ];
      # An update overwrites the other slot, which a version on trial needs for its rollback.
      after = [
        "network-online.target"
        "systemd-bless-boot.service"
        "trawl-verify-boot.service"
      ];
      onSuccess = lib.optional cfg.reboot "trawl-reboot.service";
      unitConfig.RequiresMountsFor = "/boot";
      serviceConfig = {
        Type = "oneshot";
        ExecStart = "${appliance} update";
        TimeoutStartSec = "6h";
        Nice = 10;
      };
    };

    # In place of systemd-sysupdate-reboot, which after a rollback would reboot the machine at every timer.
    systemd.services.trawl-reboot = {
      description = "Reboot into a new version";
      unitConfig.RequiresMountsFor = "/boot";
      serviceConfig = {
        Type = "oneshot";
        ExecStart = "${appliance} reboot";
        # The status must not announce a reboot that nothing waits for, and the next update takes its turn again.
        ExecStopPost = "${pkgs.coreutils}/bin/rm -f /run/trawl-node/notes/reboot /run/trawl-node/manual-update";
      };
    };

    # boot-complete.target is started only while boots are counted, so a version that has passed never reboots by this.
    systemd.services.trawl-verify-boot = {
      description = "Checks of a new version";
      requiredBy = [ "boot-complete.target" ];
      before = [ "boot-complete.target" ];
      # Not `requires`: a failed dependency would end the trial without a reboot.
      unitConfig = {
        WantsMountsFor = "/boot";
        FailureAction = "reboot";
        JobTimeoutSec = cfg.verifySeconds + 600;
        JobTimeoutAction = "reboot-force";
      };
      serviceConfig = {
        Type = "oneshot";
        RemainAfterExit = true;
        ExecStart = "${appliance} verify-boot --seconds=${toString cfg.verifySeconds}";
      };
    };
  };
}
