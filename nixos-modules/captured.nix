# trawl-captured and its mirror interfaces. Nothing here waits for the network or for Kubernetes.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (config.services.trawl) package;
  cfg = config.services.trawl.captured;
  capabilities = [
    "CAP_NET_RAW"
    "CAP_NET_ADMIN"
    "CAP_BPF"
    "CAP_IPC_LOCK"
  ];
  systemCalls =
    builtins.concatMap (rule: rule.names)
      (lib.importJSON ../deploy/captured-seccomp.json).syscalls;
  flags =
    lib.optional (cfg.cpus != [ ]) "--cpus=${lib.concatMapStringsSep "," toString cfg.cpus}"
    ++ lib.optional (cfg.flowHistoryMiB != null) "--flow-history=${toString cfg.flowHistoryMiB}Mi"
    ++ diskFlags;
  disk = cfg.diskHistory;
  # systemd reads % as the start of a specifier.
  escape = builtins.replaceStrings [ "%" ] [ "%%" ];
  diskFlags = [
    "--disk-history-keep-free=${escape disk.keepFree}"
    "--disk-history-cpu=${toString disk.maxCpuPercent}"
  ]
  ++ lib.optional (
    disk.maxMegabytesPerSecond != null
  ) "--disk-history-rate=${toString disk.maxMegabytesPerSecond}M"
  ++ lib.optional disk.cutEncrypted "--disk-history-cut-encrypted"
  ++ lib.optional (disk.cutOffKiB != null) "--disk-history-cut-off=${toString disk.cutOffKiB}Ki";
  # These are variables, so that captured.env, written from trawl.json, overrides them.
  variables = {
    TRAWL_HISTORY = if cfg.historyFromMemory then "auto" else "${toString cfg.historyMiB}Mi";
    TRAWL_DISK_HISTORY = if disk.size == null then "0" else escape disk.size;
    TRAWL_DISK_HISTORY_AGE = "${toString disk.maxAgeHours}h";
    TRAWL_ARCHIVE_SIZE = escape cfg.archive.size;
    TRAWL_ARCHIVE_KEEP_FREE = escape cfg.archive.keepFree;
    TRAWL_ARCHIVE_KEY =
      if cfg.archive.keyFile == null then "/run/trawl-key/archive.key" else cfg.archive.keyFile;
  }
  // lib.optionalAttrs (cfg.historySeconds != null) {
    TRAWL_HISTORY_TIME = "${toString cfg.historySeconds}s";
  }
  // lib.optionalAttrs (cfg.busyPollMicroseconds != null) {
    TRAWL_BUSY_POLL = toString cfg.busyPollMicroseconds;
  }
  // lib.optionalAttrs disk.encrypted { TRAWL_DISK_HISTORY_KEY = "/run/trawl/history.key"; };

  daemon = {
    environment.systemPackages = [ pkgs.ethtool ];
    users.users.trawl = {
      isSystemUser = true;
      group = "trawl";
    };
    users.groups.trawl = { };
    # The group of all pods of Trawl.
    users.groups.trawl-sensors.gid = 65532;

    # For feeds.
    boot.kernelModules = [
      "cls_bpf"
      "sch_ingress"
      "veth"
    ];
    boot.kernel.sysctl = lib.optionalAttrs (cfg.hugePages > 0) { "vm.nr_hugepages" = cfg.hugePages; };

    systemd.services.trawl-captured = {
      description = "Packet capture of this node";
      wantedBy = [ "multi-user.target" ];
      after = [
        "trawl-first-boot.service"
        "trawl-storage.service"
      ];
      before = [ "k3s.service" ];
      environment = variables;
      unitConfig.StartLimitIntervalSec = 0;
      serviceConfig = {
        EnvironmentFile = "-/run/trawl-node/captured.env";
        # From archive.key of trawl.json.
        ImportCredential = "trawl.archive-key";
        ExecStart = "${package}/bin/trawl-captured serve ${toString flags}";
        Restart = "always";
        RestartSec = 1;
        RestartSteps = 3;
        RestartMaxDelaySec = 10;
        User = "trawl";
        SupplementaryGroups = "trawl-sensors";
        RuntimeDirectory = "trawl";
        RuntimeDirectoryMode = "0755";
        # Pods have it mounted, and would not see a new one.
        RuntimeDirectoryPreserve = true;
        StateDirectory = "trawl/history trawl/archive";
        StateDirectoryMode = "0700";

        # A sibling of the kubelet's slice, so that its weight counts against all pods.
        Slice = "-.slice";
        CPUWeight = 1000;
        OOMScoreAdjust = -997;
        MemoryMax = "${toString cfg.memoryMaxMiB}M";
        LimitNOFILE = 16384;

        AmbientCapabilities = capabilities;
        CapabilityBoundingSet = capabilities;
        LockPersonality = true;
        MemoryDenyWriteExecute = true;
        NoNewPrivileges = true;
        PrivateDevices = true;
        PrivateTmp = true;
        ProtectClock = true;
        ProtectControlGroups = true;
        ProtectHome = true;
        ProtectHostname = true;
        ProtectKernelLogs = true;
        ProtectKernelModules = true;
        ProtectKernelTunables = true;
        ProtectProc = "invisible";
        ProtectSystem = "strict";
        RestrictAddressFamilies = [
          "AF_UNIX"
          "AF_NETLINK"
          "AF_PACKET"
          "AF_XDP"
          "AF_INET"
        ];
        RestrictNamespaces = true;
        RestrictRealtime = true;
        RestrictSUIDSGID = true;
        SystemCallArchitectures = "native";
        SystemCallErrorNumber = "EPERM";
        SystemCallFilter = toString systemCalls;
      };
    };
  };

  interfaces = {
    systemd.network.networks."20-trawl-mirror" = {
      matchConfig.Name = toString cfg.mirrorInterfaces;
      linkConfig = {
        # Keeps the interface from answering mirrored ARP requests for the management address.
        ARP = false;
        RequiredForOnline = "no";
      }
      // lib.optionalAttrs (cfg.mtu != null) { MTUBytes = toString cfg.mtu; };
      networkConfig = {
        DHCP = "no";
        IPv6AcceptRA = false;
        LinkLocalAddressing = "no";
        LLDP = false;
      };
    };

    # By udev, because some NICs appear long after the boot.
    services.udev.extraRules = ''
      ACTION!="remove", SUBSYSTEM=="net", KERNEL=="${lib.concatStringsSep "|" cfg.mirrorInterfaces}", TAG+="systemd", ENV{SYSTEMD_WANTS}+="trawl-mirror-interface@$kernel.service"
    '';
    systemd.services."trawl-mirror-interface@" = {
      description = "Settings of the mirror interface %i";
      after = [ "trawl-first-boot.service" ];
      before = [ "k3s.service" ];
      path = [ pkgs.ethtool ];
      environment = {
        QUEUES = toString cfg.queues;
        IRQ_CPUS = toString cfg.irqCpus;
      };
      script = builtins.readFile ./mirror-interface.sh;
      scriptArgs = "%i";
      serviceConfig = {
        Type = "oneshot";
        EnvironmentFile = "-/run/trawl-node/mirror.env";
      };
    };
  };
in
{
  config = lib.mkIf cfg.enable (
    lib.mkMerge [
      daemon
      (lib.mkIf (cfg.mirrorInterfaces != [ ]) interfaces)
    ]
  );
}
