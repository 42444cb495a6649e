# What the module services.k3s of NixOS defines.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  cfg = config.services.k3s;
  links =
    directory:
    lib.mapAttrs' (
      name: file:
      lib.nameValuePair "/var/lib/rancher/k3s/${directory}/${name}" { "L+".argument = "${file}"; }
    );
  # A release of k3s has CoreDNS among its images, and these manifests in its program.
  images = cfg.images ++ lib.optional pkgs.isBootable cfg.package.coredns;
  packaged = lib.optionalAttrs (pkgs.isBootable && cfg.role == "server") (
    lib.genAttrs [ "ccm.yaml" "coredns.yaml" "rolebindings.yaml" ] (
      name: "${cfg.package}/manifests/${name}"
    )
  );
  kubeletConfiguration = pkgs.writeText "k3s-kubelet-config" (
    builtins.toJSON (
      {
        apiVersion = "kubelet.config.k8s.io/v1beta1";
        kind = "KubeletConfiguration";
      }
      // cfg.extraKubeletConfig
    )
  );
in
{
  config = lib.mkMerge [
    { services.k3s.package = pkgs.k3s; }
    (lib.mkIf (cfg.enable == true) {
      environment.systemPackages = [ cfg.package ];
      systemd.tmpfiles.settings."10-k3s" =
        links "agent/images" (builtins.listToAttrs (map (image: lib.nameValuePair image.name image) images))
        // links "server/manifests" (
          packaged // lib.mapAttrs' (name: { source }: lib.nameValuePair "${name}.yaml" source) cfg.manifests
        );
      systemd.services.k3s = {
        wantedBy = [ "multi-user.target" ];
        wants = [ "network-online.target" ];
        after = [ "network-online.target" ];
        serviceConfig = {
          Type = if cfg.role == "agent" then "exec" else "notify";
          ExecStart = toString (
            [
              "${cfg.package}/bin/k3s"
              cfg.role
              "--config=${cfg.configPath}"
            ]
            ++ map (name: "--disable=${name}") cfg.disable
            ++ map (label: "--node-label=${label}") cfg.nodeLabel
            ++ map (taint: "--node-taint=${taint}") cfg.nodeTaint
            ++ lib.optional (cfg.nodeIP != null) "--node-ip=${cfg.nodeIP}"
            ++ lib.optional pkgs.isBootable "--pause-image=localhost/trawl/pause:1"
            ++ [ "--kubelet-arg=config=${kubeletConfiguration}" ]
            ++ cfg.extraFlags
          );
          Delegate = true;
          KillMode = "process";
          LimitNOFILE = 1048576;
          Restart = "always";
          RestartSec = 5;
          TasksMax = "infinity";
          TimeoutStartSec = 0;
        };
      };
    })
  ];
}
