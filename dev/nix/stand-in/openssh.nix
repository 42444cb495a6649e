# What the module services.openssh of NixOS defines, with Debian's OpenSSH.
{ config, lib, ... }:
let
  cfg = config.services.openssh;
  lines = f: lib.concatMapStringsSep "" (item: "${f item}\n");
in
{
  config = lib.mkIf (cfg.enable == true) {
    networking.firewall.allowedTCPPorts = [ 22 ];
    environment.etc."ssh/sshd_config".text = ''
      AuthorizedKeysFile ${toString cfg.authorizedKeysFiles}
      SetEnv PATH=${lib.makeBinPath config.environment.systemPackages}:/usr/bin:/usr/sbin
      Subsystem sftp internal-sftp
    ''
    + lines (key: "HostKey ${key.path}") cfg.hostKeys
    + lines (name: "${name} ${if cfg.settings.${name} then "yes" else "no"}") (
      builtins.attrNames cfg.settings
    );

    systemd.services.sshd-keygen = {
      script = lines (
        key:
        "[ -s ${key.path} ] || { mkdir -p ${dirOf key.path}; /usr/bin/ssh-keygen -q -t ${key.type} -N '' -f ${key.path}; }"
      ) cfg.hostKeys;
      serviceConfig.Type = "oneshot";
    };
    systemd.services.sshd = {
      wantedBy = [ "multi-user.target" ];
      wants = [ "sshd-keygen.service" ];
      after = [ "sshd-keygen.service" ];
      serviceConfig = {
        ExecStart = "/usr/sbin/sshd -D";
        RuntimeDirectory = "sshd";
      };
    };
  };
}
