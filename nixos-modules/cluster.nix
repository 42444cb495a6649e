# k3s as a sensor node, or as a control plane of its own.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  cfg = config.services.trawl.cluster;
  k3s = config.services.k3s.package;
  reservedMiB = config.services.trawl.captured.memoryMaxMiB;
  inherit (config.services.trawl.captured) reservedMillicores;
  reservedCpu = lib.optionalString (
    reservedMillicores != null
  ) ",cpu=${toString reservedMillicores}m";
  inherit (config.services.k3s) environmentFile nodeIP;
  nodeAddress = "10.44.0.1";
  podDirectories = [
    "/var/lib/trawl/audit"
    "/var/lib/trawl/captures"
    "/var/lib/trawl/search"
    "/var/lib/trawl/sensor"
  ];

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
        # systemd fills in the variables. reserved.env overrides them from trawl.json and the size of the machine.
        "--kubelet-arg=system-reserved=memory=\${TRAWL_RESERVED_MIB}Mi\${TRAWL_RESERVED_CPU}"
        # Turns off eviction on disk pressure, which would evict the operator that deletes captures.
        "--kubelet-arg=eviction-hard=memory.available<100Mi"
      ];
    };
    systemd.services.k3s = {
      requires = [ "trawl-first-boot.service" ];
      after = [ "trawl-first-boot.service" ];
      environment.TRAWL_RESERVED_MIB = toString reservedMiB;
      environment.TRAWL_RESERVED_CPU = reservedCpu;
      # NixOS sets a single file or null, which cannot be merged with a list.
      serviceConfig.EnvironmentFile = lib.mkForce (
        lib.optional (environmentFile != null) "${environmentFile}"
        ++ [
          "-/run/trawl-node/proxy.env"
          "-/run/trawl-node/reserved.env"
        ]
      );
    };

    # The shims of containerd outlive k3s and ignore SIGTERM, so every shutdown would wait 90 s for them.
    systemd.services.trawl-stop-shims = {
      description = "End of the shims of containerd at a shutdown";
      wantedBy = [ "k3s.service" ];
      before = [ "k3s.service" ];
      serviceConfig = {
        Type = "oneshot";
        RemainAfterExit = true;
        ExecStop = toString (
          pkgs.writeShellScript "trawl-stop-shims" ''
            [ "$(systemctl is-system-running)" != stopping ] || systemctl kill --signal=KILL k3s.service || true
          ''
        );
      };
    };

    # The password of the node is there, and a cluster refuses a node that has lost it.
    environment.etc.rancher.source = "/var/lib/rancher/etc";
    systemd.tmpfiles.settings."10-trawl" = {
      "/var/lib/rancher/etc".d.mode = "0700";
      "/var/lib/trawl/rules".d.mode = "0755";
      # k3s unpacks its programs there without fsync, and removes neither damaged nor old ones.
      "/var/lib/rancher/k3s/data"."R!" = { };
    }
    // lib.genAttrs podDirectories (_: {
      d = {
        mode = "0750";
        user = "65532";
        group = "65532";
      };
    });
  };

  # k3s renews certificates only when it starts, and trusts the clock of that moment.
  clock = {
    # The control plane ignores a node's Lease until its time has passed the latest one so far, and would call a node whose
    # clock was set back NotReady. It accepts any other time in the node's status as a heartbeat.
    services.k3s.extraKubeletConfig.nodeStatusReportFrequency = lib.mkDefault "15s";

    systemd.services.trawl-wait-for-clock = {
      description = "Up to 30 s for a time server to set the clock";
      wantedBy = [ "k3s.service" ];
      before = [ "k3s.service" ];
      serviceConfig = {
        Type = "oneshot";
        RemainAfterExit = true;
        ExecStart = "${pkgs.coreutils}/bin/timeout 30 ${config.systemd.package}/lib/systemd/systemd-time-wait-sync";
        SuccessExitStatus = 124;
      };
    };

    systemd.services.trawl-renew-certificates = {
      description = "Renewal of the certificates and tokens of k3s";
      path = [ pkgs.openssl ];
      script = builtins.readFile ./renew-certificates.sh;
      serviceConfig.Type = "oneshot";
    };
    systemd.timers.trawl-renew-certificates = {
      description = "Daily check of the certificates of k3s, and when the clock is set";
      wantedBy = [ "timers.target" ];
      timerConfig = {
        OnActiveSec = "10min";
        OnUnitActiveSec = "1d";
        OnClockChange = true;
        AccuracySec = "1s";
      };
    };

    systemd.services.trawl-remove-future-pods = {
      description = "Removal of pods that were created while the clock was ahead";
      wantedBy = [ "k3s.service" ];
      after = [ "k3s.service" ];
      path = [
        k3s
        pkgs.jq
      ];
      script = builtins.readFile ./remove-future-pods.sh;
      serviceConfig = {
        Type = "exec";
        Restart = "on-failure";
        RestartSec = 10;
      };
    };
  };

  join = {
    services.k3s = {
      role = "agent";
      nodeTaint = [ "trawl.cloud/sensor=true:NoSchedule" ];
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
    # The end of a restore deletes the captures that are there, so none must be made before it.
    systemd.services.k3s.unitConfig.ConditionPathExists = "!/var/lib/trawl-restore.captures";
    # k3s only logs that the kernel refuses its rules. The console may not read them, so it asks whether this unit failed.
    systemd.services.trawl-check-network-policies = {
      description = "Check that k3s applies NetworkPolicies";
      path = [ pkgs.iptables ];
      # Only pods on the bridge of k3s' own network get these rules.
      script = "[[ ! -d /sys/class/net/cni0 || -z $(ls /sys/class/net/cni0/brif) || $(iptables --wait --list-rules) == *KUBE-POD-FW-* ]]";
      serviceConfig.Type = "oneshot";
    };
    systemd.timers.trawl-check-network-policies = {
      description = "Check of the NetworkPolicies every five minutes";
      wantedBy = [ "timers.target" ];
      timerConfig = {
        OnActiveSec = "10min";
        OnUnitActiveSec = "5min";
      };
    };
    systemd.services.trawl-create-cas = {
      description = "Certificate authorities of the embedded control plane";
      requiredBy = [ "k3s.service" ];
      # A restore replaces the CAs there.
      after = [ "trawl-first-boot.service" ];
      before = [ "k3s.service" ];
      path = [ pkgs.openssl ];
      script = builtins.readFile ./create-cas.sh;
      scriptArgs = "/var/lib/rancher/k3s/server";
      serviceConfig.Type = "oneshot";
    };
  };

  # The control plane has an address of its own, so that it needs neither a link nor a route on the management interface.
  localNetwork = {
    services.k3s = {
      nodeIP = lib.mkDefault nodeAddress;
      extraFlags = [
        "--resolv-conf=${pkgs.writeText "resolv.conf" "nameserver ${nodeAddress}\n"}"
      ]
      ++ lib.optional (nodeIP == nodeAddress) "--flannel-iface=trawl0";
    };
    systemd.network = {
      netdevs."10-trawl-node".netdevConfig = {
        Name = "trawl0";
        Kind = "dummy";
      };
      networks."10-trawl-node" = {
        matchConfig.Name = "trawl0";
        linkConfig.RequiredForOnline = "no";
        networkConfig = {
          Address = "${nodeAddress}/32";
          IPv6AcceptRA = false;
          LinkLocalAddressing = "no";
        };
        # The kernel needs a route to a ClusterIP before kube-proxy's rules see the packet. A default route would also take
        # the traffic for the management network's router.
        routes = [ { Destination = "10.43.0.0/16"; } ];
      };
      # k3s starts after network-online.target.
      wait-online.timeout = lib.mkDefault 30;
    };

    # A pod keeps the resolv.conf of its start. CoreDNS therefore asks systemd-resolved, which follows DHCP.
    services.resolved.enable = true;
    environment.etc."systemd/resolved.conf.d/trawl.conf".text = ''
      [Resolve]
      DNSStubListenerExtra=${nodeAddress}
    '';
  };
in
{
  config = lib.mkIf cfg.enable (
    lib.mkMerge [
      node
      clock
      (lib.mkIf (cfg.mode == "join") join)
      (lib.mkIf (cfg.mode == "embedded") embedded)
      (lib.mkIf (cfg.mode == "embedded") localNetwork)
    ]
  );
}
