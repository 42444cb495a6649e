# What a node lets in, and what the network plugin of a joined cluster needs from the host.
{ config, lib, ... }:
let
  inherit (config.services.trawl) cluster firstBoot;
  # Only this backend has extraCommands.
  isIptables = config.networking.firewall.backend == "iptables";
  wildcard = if isIptables then "+" else "*";

  # trawl-appliance fills this chain from trawl.json. A reload rebuilds only the chains of NixOS.
  configuredPorts = {
    networking.firewall.extraCommands = ''
      for program in iptables ip6tables; do
        $program -w -N trawl-ports 2>/dev/null || true
      done
      ip46tables -A nixos-fw -j trawl-ports
    '';
    systemd.services.trawl-first-boot.after = [ "firewall.service" ];
  };

  node.networking.firewall.trustedInterfaces = [
    "cni0"
    "flannel.1"
  ];

  embedded.networking.firewall.allowedTCPPorts = [
    6443 # the API server
    30443 # the gateway of deploy/overlays/embedded
  ];

  join = {
    networking.firewall = {
      allowedTCPPorts = [
        4240 # Cilium's health check
        4244 # Hubble
        10250 # the kubelet
      ];
      allowedUDPPorts = [
        6081 # Geneve
        8472 # VXLAN
        51871 # Cilium's WireGuard
      ];
      # Cilium's IPsec.
      extraCommands = lib.mkIf isIptables "ip46tables -A nixos-fw -p esp -j nixos-fw-accept";
      trustedInterfaces = [
        "cilium_${wildcard}"
        "lxc${wildcard}"
      ];
      # A pod's packets arrive on its lxc interface, but the route to the pod points to cilium_host.
      checkReversePath = lib.mkDefault false;
    };
    # systemd turns on the kernel's own reverse-path filter for each new interface.
    boot.kernel.sysctl = {
      "net.ipv4.conf.cilium_*.rp_filter" = lib.mkDefault 0;
      "net.ipv4.conf.lxc*.rp_filter" = lib.mkDefault 0;
    };
    # networkd would delete Cilium's routes and routing rules whenever it configures a link.
    environment.etc."systemd/networkd.conf.d/trawl.conf".text = ''
      [Network]
      ManageForeignRoutes=no
      ManageForeignRoutingPolicyRules=no
    '';
  };
in
{
  config = lib.mkMerge [
    (lib.mkIf (firstBoot.enable && isIptables) configuredPorts)
    (lib.mkIf cluster.enable node)
    (lib.mkIf (cluster.enable && cluster.mode == "embedded") embedded)
    (lib.mkIf (cluster.enable && cluster.mode == "join") join)
  ];
}
