# k3s as a sensor node, or as a control plane of its own.
{
  config,
  lib,
  ...
}:
let
  cfg = config.services.trawl.cluster;
  k3s = config.services.k3s.package;
  reservedMiB = config.services.trawl.captured.memoryMaxMiB;

  node = {
    services.k3s = {
      enable = true;
      configPath = "/run/trawl-node/k3s.yaml";
      images = [ k3s.airgap-images ] ++ cfg.images;
      # The second label keeps the DaemonSet of captured away.
      nodeLabel = [
        "trawl.cloud/sensor=true"
        "trawl.cloud/appliance=true"
      ];
      extraFlags = [
        "--kubelet-arg=system-reserved=memory=${toString reservedMiB}Mi"
        # Turns off eviction on disk pressure, which would evict the operator that deletes captures.
        "--kubelet-arg=eviction-hard=memory.available<100Mi"
      ];
    };
    systemd.services.k3s = {
      requires = [ "trawl-first-boot.service" ];
      after = [ "trawl-first-boot.service" ];
    };

    # The password of the node is there, and a cluster refuses a node that has lost it.
    environment.etc.rancher.source = "/var/lib/rancher/etc";
    systemd.tmpfiles.settings."10-trawl" = {
      "/var/lib/rancher/etc".d.mode = "0700";
    }
    // lib.genAttrs [ "/var/lib/trawl/audit" "/var/lib/trawl/captures" "/var/lib/trawl/sensor" ] (_: {
      d = {
        mode = "0750";
        user = "65532";
        group = "65532";
      };
    });

    networking.firewall.trustedInterfaces = [
      "cni0"
      "flannel.1"
    ];
  };

  join = {
    services.k3s = {
      role = "agent";
      nodeTaint = [ "trawl.cloud/sensor=true:NoSchedule" ];
    };
    # The kubelet, and the VXLAN of flannel.
    networking.firewall = {
      allowedTCPPorts = [ 10250 ];
      allowedUDPPorts = [ 8472 ];
    };
  };

  embedded = {
    services.k3s = {
      role = "server";
      disable = [
        "servicelb"
        "traefik"
      ];
      manifests = lib.mapAttrs (_: source: { inherit source; }) cfg.manifests;
    };
    # The API server, and the gateway of deploy/overlays/embedded.
    networking.firewall.allowedTCPPorts = [
      6443
      30443
    ];
  };
in
{
  config = lib.mkIf cfg.enable (
    lib.mkMerge [
      node
      (lib.mkIf (cfg.mode == "join") join)
      (lib.mkIf (cfg.mode == "embedded") embedded)
    ]
  );
}
