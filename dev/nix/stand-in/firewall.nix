# What the module networking.firewall of NixOS does with its default backend, iptables. It logs no refused packets.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  cfg = config.networking.firewall;
  accept = match: "-A nixos-fw ${match} -j nixos-fw-accept";
  ports = protocol: map (port: accept "-p ${protocol} --dport ${toString port}");
  table =
    name: chains: rules:
    [ "*${name}" ] ++ map (chain: ":${chain} -") chains ++ rules ++ [ "COMMIT" ];

  filter =
    familyRules:
    table "filter" [ "nixos-fw" "nixos-fw-accept" "nixos-fw-log-refuse" "nixos-fw-refuse" ] (
      [
        "-A nixos-fw-accept -j ACCEPT"
        "-A nixos-fw-log-refuse -j nixos-fw-refuse"
        "-A nixos-fw-refuse -j DROP"
      ]
      ++ map (name: accept "-i ${name}") (cfg.trustedInterfaces ++ [ "lo" ])
      ++ [ (accept "-m conntrack --ctstate ESTABLISHED,RELATED") ]
      ++ ports "tcp" cfg.allowedTCPPorts
      ++ ports "udp" cfg.allowedUDPPorts
      ++ familyRules
    );
  reversePath =
    exceptions:
    lib.optionals cfg.checkReversePath (
      table "mangle" [ "nixos-fw-rpfilter" ] (
        map (match: "-A nixos-fw-rpfilter ${match} -j RETURN") ([ "-m rpfilter --validmark" ] ++ exceptions)
        ++ [
          "-A nixos-fw-rpfilter -j DROP"
          "-A PREROUTING -j nixos-fw-rpfilter"
        ]
      )
    );
  ipv4 =
    filter [ (accept "-p icmp --icmp-type echo-request") ]
    ++ reversePath [
      "-p udp --sport 67 --dport 68"
      "-s 0.0.0.0 -d 255.255.255.255 -p udp --sport 68 --dport 67"
    ];
  ipv6 =
    filter [
      "-A nixos-fw -p icmpv6 --icmpv6-type redirect -j DROP"
      "-A nixos-fw -p icmpv6 --icmpv6-type 139 -j DROP"
      (accept "-p icmpv6")
      (accept "-d fe80::/64 -p udp --dport 546")
    ]
    ++ reversePath [ ];
  load = program: rules: ''
    ${program}-restore --wait --noflush <<<'${lib.concatStringsSep "\n" rules}'
  '';

  detach = ''
    set -e
    ip46tables() { iptables -w "$@"; ip6tables -w "$@"; }
    ip46tables -D INPUT -j nixos-fw 2>/dev/null || true
    ip46tables -t mangle -D PREROUTING -j nixos-fw-rpfilter 2>/dev/null || true
  '';
  start = pkgs.writeShellScript "firewall-start" ''
    ${detach}
    # NixOS makes its chains anew, which fails if a chain of someone else jumps to one of them.
    for chain in nixos-fw{,-accept,-log-refuse,-refuse}; do
      if iptables -w -F $chain 2>/dev/null; then iptables -w -X $chain; fi
    done
    ${load "iptables" ipv4}
    ${load "ip6tables" ipv6}
    ${toString cfg.extraCommands}
    ip46tables -A nixos-fw -j nixos-fw-log-refuse
    ip46tables -A INPUT -j nixos-fw
  '';
in
{
  networking.firewall = {
    enable = lib.mkOverride 1400 true;
    backend = "iptables";
    checkReversePath = lib.mkOverride 1400 true;
    package = pkgs.iptables;
  };
  environment.systemPackages = lib.optional cfg.enable cfg.package;
  systemd.services = lib.mkIf cfg.enable {
    firewall = {
      description = "Firewall";
      wantedBy = [ "sysinit.target" ];
      wants = [ "network-pre.target" ];
      after = [ "systemd-modules-load.service" ];
      before = [
        "network-pre.target"
        "shutdown.target"
      ];
      path = [ cfg.package ];
      unitConfig = {
        Conflicts = "shutdown.target";
        DefaultDependencies = false;
      };
      serviceConfig = {
        Type = "oneshot";
        RemainAfterExit = true;
        ExecStart = "${start}";
        ExecReload = "${start}";
        ExecStop = "${pkgs.writeShellScript "firewall-stop" detach}";
      };
    };
  };
}
