# The installation of Trawl in an embedded control plane.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  cfg = config.services.trawl.cluster;
  k3s = config.services.k3s.package;

  configuration = pkgs.runCommand "trawl.yaml" {
    inherit (cfg) deployment;
    fields = builtins.toJSON cfg.configuration;
    nativeBuildInputs = [
      config.services.trawl.package
      pkgs.jq
    ];
  } (builtins.readFile ./configuration.sh);
in
{
  config = lib.mkIf (cfg.enable && cfg.mode == "embedded") {
    systemd.services.trawl-install = {
      description = "Manifests of Trawl for the embedded control plane";
      wantedBy = [ "k3s.service" ];
      requires = [ "trawl-first-boot.service" ];
      after = [ "trawl-first-boot.service" ];
      before = [ "k3s.service" ];
      path = [
        config.services.trawl.package
        k3s
        pkgs.jq
        pkgs.openssl
      ];
      environment = {
        DEPLOYMENT = "${cfg.deployment}";
        CONFIGURATION = "${configuration}";
        PUBLIC_AUTHORITIES = "${pkgs.cacert}/etc/ssl/certs/ca-bundle.crt";
      };
      script = builtins.readFile ./install.sh;
      scriptArgs = "/run/trawl-node/public-name /var/lib/rancher/k3s/server/manifests/trawl.yaml /run/trawl-node/installation.json";
      serviceConfig = {
        Type = "oneshot";
        RemainAfterExit = true;
        StateDirectory = "trawl-install";
        StateDirectoryMode = "0700";
        PrivateTmp = true;
      };
    };
  };
}
