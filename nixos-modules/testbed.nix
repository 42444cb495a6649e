# The machines around a sensor in a test.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (config.services.trawl) package;
  cfg = config.services.trawl.testbed;

  traffic.systemd.services.trawl-traffic = {
    description = "Numbered packets on ${cfg.trafficInterface}";
    wantedBy = [ "multi-user.target" ];
    serviceConfig = {
      ExecStartPre = "${pkgs.iproute2}/bin/ip link set ${cfg.trafficInterface} up";
      ExecStart = "${package}/bin/trawl-traffic send --interface=${cfg.trafficInterface} --sender=packet --rate=200 --count=1000000000";
      Restart = "always";
      RestartSec = 1;
    };
  };
in
{
  config = lib.mkIf cfg.enable (
    lib.mkMerge [
      {
        environment.systemPackages = [
          package
          pkgs.iproute2
          pkgs.kubectl
          pkgs.openssh
        ];
      }
      (lib.mkIf (cfg.trafficInterface != null) traffic)
    ]
  );
}
