# The key of the archive and the histories: an encrypted credential, which is created once and decrypted into /run.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (config.services.trawl) captured firstBoot;
  isImage = firstBoot.minDiskGiB != null;
  # systemd discards its host key when the machine ID changes, which some firmware lets happen at each boot of the image.
  # That key would lie on the same partition as the credential, and so protect nothing.
  keyWithoutTpm = if isImage then "null" else "host";

  script = pkgs.writeShellScript "archive-key" ''
    PATH=${
      lib.makeBinPath [
        config.systemd.package
        pkgs.coreutils
        pkgs.util-linux
      ]
    }
    TRAWL_KEY_WITHOUT_TPM=${keyWithoutTpm}
    : "''${TRAWL_KEY_CREDENTIAL:=/var/lib/trawl-key/archive-key.cred}"
    ${builtins.readFile ../deploy/systemd/archive-key}
  '';
  program = pkgs.runCommand "trawl-archive-key" { } "install -D ${script} $out/bin/trawl-archive-key";
in
{
  config = lib.mkMerge [
    { system.build.archiveKey = program; }
    (lib.mkIf (captured.enable && captured.archive.keyFile == null) {
      environment.systemPackages = [ program ];
      # Not LoadCredentialEncrypted=, with which a credential that cannot be decrypted would keep the daemon from capturing.
      systemd.services.trawl-archive-key = {
        description = "Key of the packet archive and histories";
        wantedBy = [ "trawl-captured.service" ];
        before = [ "trawl-captured.service" ];
        after = [
          "tpm2.target"
          "trawl-first-boot.service"
        ];
        unitConfig = {
          # From archive.key of trawl.json.
          ConditionPathExists = "!/run/credstore/trawl.archive-key";
          StartLimitIntervalSec = 0;
        }
        # Without the state partition, the data disk would get packets whose key the next reboot forgets.
        // lib.optionalAttrs isImage { ConditionPathIsMountPoint = "/var"; };
        serviceConfig = {
          Type = "oneshot";
          ExecStart = "${script}";
          TimeoutStartSec = "1min";
          # An error of the TPM can pass. A start of the daemon waits for the next attempt, so the pause is short.
          Restart = "on-failure";
          RestartSec = 5;
          NoNewPrivileges = true;
          ProtectHome = true;
          RestrictAddressFamilies = "AF_UNIX";
        };
      };
    })
  ];
}
