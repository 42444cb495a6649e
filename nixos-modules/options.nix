# docs/reference/nixos-options.md is generated from this file by `dev/nix-check --write`.
{ lib, ... }:
let
  inherit (lib)
    literalExpression
    mkEnableOption
    mkOption
    types
    ;
  size = "[0-9]+(k|M|G|T|Ki|Mi|Gi|Ti)";
  diskSpace = types.strMatching "${size}|[1-9]?[0-9]%";
  cpuList = types.listOf (types.ints.between 0 8191);
  analyzerPackage =
    title: name:
    mkOption {
      type = types.package;
      defaultText = literalExpression "the package ${name} of the flake's nixpkgs";
      example = literalExpression "pkgs.callPackage ./${name}.nix { }";
      description = "The ${title} in the preloaded container image. In `images/site.nix` it also [changes the outputs](../../images/README.md#replace-an-analyzer) `oci-${name}` and `manifests`.";
    };
in
{
  options.services.trawl = {
    package = mkOption {
      type = types.package;
      defaultText = literalExpression "the package trawl of the flake";
      example = literalExpression "trawl.packages.x86_64-linux.trawl";
      description = "The package with Trawl's programs.";
    };

    analyzers.suricata.package = analyzerPackage "Suricata" "suricata";
    analyzers.zeek.package = analyzerPackage "Zeek" "zeek";

    captured = {
      enable = mkEnableOption "trawl-captured as a service of the machine, in place of its DaemonSet";
      mirrorInterfaces = mkOption {
        type = types.listOf (types.strMatching "[A-Za-z0-9_.-]{1,15}[*]?");
        default = [ ];
        example = [
          "enp3s0f1"
          "enp5s*"
        ];
        description = "Interfaces that receive mirrored traffic; a name may end in `*`. They get no address and send nothing. Offloads and pause frames are turned off, and the receive ring gets up to 4096 descriptors. The management interface of `trawl.json` is left out.";
      };
      historyMiB = mkOption {
        type = types.ints.between 0 4096;
        default = 256;
        example = 1024;
        description = "Size of each tap's packet history in memory, which lets a capture begin in the past.";
      };
      historyFromMemory = mkOption {
        type = types.bool;
        default = false;
        example = true;
        description = "Sizes the history of each tap from the machine's memory, in place of `historyMiB`. With `firstBoot`, the memory limit then grows from `memoryMaxMiB` to a quarter of the machine. The images turn it on unless `historyMiB`, `memoryMaxMiB` or `hugePages` is set to another value.";
      };
      historySeconds = mkOption {
        type = types.nullOr (types.ints.between 1 86400);
        default = null;
        example = 30;
        description = "Maximum age of the packets in the memory history. A full history drops them earlier. With `null` they stay as long as there is room.";
      };
      flowHistoryMiB = mkOption {
        type = types.nullOr (types.ints.between 0 4096);
        default = null;
        example = 1024;
        description = "Maximum size of each tap's flow history, which keeps the starts of flows in memory. 0 turns it off. With `null` it is twice as large as the packet history, but at most 64 MiB larger.";
      };
      busyPollMicroseconds = mkOption {
        type = types.nullOr (types.ints.between 1 1000);
        default = null;
        example = 50;
        description = "Polls mirror interfaces for this many microseconds at a time, instead of waiting for interrupts. Each receive thread then takes a whole CPU.";
      };
      reservedMillicores = mkOption {
        type = types.nullOr (types.ints.between 1 1024000);
        default = null;
        example = 2000;
        description = "CPU that the kubelet keeps from pods for the capture daemon, as the CPU request of its DaemonSet does elsewhere.";
      };
      diskHistory = {
        size = mkOption {
          type = types.nullOr diskSpace;
          default = null;
          example = "100Gi";
          description = "Turns on the disk history in `/var/lib/trawl/history`, and sets the size of each tap's ring buffer: 64Mi or more, or a percentage of the file system. The images set 25%.";
        };
        keepFree = mkOption {
          type = diskSpace;
          default = "20%";
          example = "10Gi";
          description = "The disk history stops growing when the file system has only this much free space left.";
        };
        maxAgeHours = mkOption {
          type = types.ints.between 1 10000;
          default = 24;
          example = 168;
          description = "Maximum age of the packets in the disk history. Older packets are deleted even if there is free space.";
        };
        maxMegabytesPerSecond = mkOption {
          type = types.nullOr (types.ints.between 1 100000);
          default = null;
          example = 200;
          description = "Maximum write rate of each tap's disk history. Packets above it are dropped and counted.";
        };
        maxCpuPercent = mkOption {
          type = types.ints.between 1 100;
          default = 100;
          example = 25;
          description = "Maximum percentage of one CPU for writing each tap's disk history.";
        };
        cutEncrypted = mkOption {
          type = types.bool;
          default = false;
          example = true;
          description = "Keeps only the handshake, the first few kilobytes and the end of each TLS, QUIC or SSH flow in the disk history.";
        };
        cutOffKiB = mkOption {
          type = types.nullOr (types.ints.between 1 1048576);
          default = null;
          example = 64;
          description = "Per-flow cut-off: the disk history keeps only this many KiB of each flow, so that it reaches much further back.";
        };
        encrypted = mkOption {
          type = types.bool;
          default = false;
          example = true;
          description = "Encrypts the disk history with a key that exists only in memory, instead of the archive's key. After a reboot the history is empty.";
        };
      };
      archive = {
        size = mkOption {
          type = diskSpace;
          default = "10%";
          example = "100Gi";
          description = "Maximum size of the [archive of alert flows](../investigate/archive.md) in `/var/lib/trawl/archive`, for all taps: 16Mi or more, or a percentage of the file system. It stays empty until a policy is armed.";
        };
        keepFree = mkOption {
          type = diskSpace;
          default = "17%";
          example = "10Gi";
          description = "The archive stops growing when the file system has only this much free space left. Keep it below `diskHistory.keepFree`, so that the history leaves the archive room.";
        };
        keyFile = mkOption {
          type = types.nullOr (types.strMatching "(/[A-Za-z0-9_.-]+)+");
          default = null;
          example = "/run/secrets/trawl-archive";
          description = "A file with the 32 bytes that encrypt the archive and the histories, instead of the generated key. The user `trawl` must be able to read it. Keep it out of the Nix store.";
        };
      };
      memoryMaxMiB = mkOption {
        type = types.ints.between 128 1048576;
        default = 1536;
        example = 8192;
        description = "Memory limit of the capture daemon. The kubelet reserves the same amount. Allow 64 MiB for the daemon, 128 MiB for the archive, 64 MiB for each interface of a tap, and the size of each tap's history.";
      };
      hugePages = mkOption {
        type = types.ints.between 0 524288;
        default = 0;
        example = 288;
        description = "Huge pages of 2 MiB to reserve. A tap uses them for its history first, and then for 32 MiB of receive buffers for each interface.";
      };
      cpus = mkOption {
        type = cpuList;
        default = [ ];
        example = [
          2
          3
        ];
        description = "CPUs for the receive threads. A tap has at most one thread on each. Name only CPUs that nothing else uses, for example by `isolcpus=`. If the list is empty, the kernel chooses the CPUs.";
      };
      irqCpus = mkOption {
        type = cpuList;
        default = [ ];
        example = [
          0
          1
        ];
        description = "CPUs over which the interrupts of the mirror interfaces are distributed round-robin. If the list is empty, the kernel chooses the CPUs.";
      };
      queues = mkOption {
        type = types.nullOr (types.ints.between 1 64);
        default = null;
        example = 2;
        description = "Receive queues of each mirror interface. With `null` the driver chooses, and [automatic sizing](../install/requirements.md#sizing-of-the-appliance) may lower that number.";
      };
      mtu = mkOption {
        type = types.nullOr (types.ints.between 1500 9702);
        default = null;
        example = 9216;
        description = "MTU of the mirror interfaces, for jumbo frames. The capture daemon raises a smaller one to 1642. Most NICs drop longer frames, and some accept no MTU above 9000. Above 3050 to 3478, depending on the driver, zero-copy is not used.";
      };
    };

    cluster = {
      enable = mkEnableOption "k3s, which makes this machine a sensor node";
      mode = mkOption {
        type = types.enum [
          "join"
          "embedded"
        ];
        default = "join";
        example = "embedded";
        description = "Whether the machine joins the k3s cluster that `trawl.json` names, or runs a control plane with a whole installation of Trawl itself.";
      };
      images = mkOption {
        type = types.listOf types.package;
        default = [ ];
        example = literalExpression "[ (pkgs.dockerTools.pullImage { /* ... */ }) ]";
        description = "Additional container image archives to preload. The images of Trawl, Suricata, Zeek, VictoriaLogs and k3s are preloaded already. The file names must end in `.tar`, `.tar.gz` or `.tar.zst`.";
      };
      manifests = mkOption {
        type = types.attrsOf types.path;
        default = { };
        example = literalExpression "{ tap = ./tap.yaml; }";
        description = "Further manifests that an embedded control plane applies. Every user of the machine can read them, so they must not contain Secrets.";
      };
      configuration = mkOption {
        type = types.attrsOf types.anything;
        default = { };
        example = {
          retention.ceiling = "7d";
        };
        description = "Fields of [`trawl.yaml`](configuration.md) for an embedded installation. Images, store and keys are filled in. The build fails if the operator would reject the configuration.";
      };
      deployment = mkOption {
        type = types.package;
        defaultText = literalExpression "the package manifests of the flake";
        example = literalExpression "trawl.packages.x86_64-linux.manifests";
        description = "What an embedded control plane installs: `deploy/`, `crds/`, and `images.env` with the digests of the preloaded images.";
      };
    };

    firstBoot = {
      enable = mkEnableOption "reading the name, network and cluster of this machine from `trawl.json` at every boot, and showing its status on the consoles";
      file = mkOption {
        type = types.strMatching "(/[A-Za-z0-9_.-]+)+";
        default = "/etc/trawl/trawl.json";
        example = "/config/trawl.json";
        description = "The path of [`trawl.json`](../install/appliance.md#trawljson). The systemd credential `trawl.config` takes precedence.";
      };
      acceptUsb = mkOption {
        type = types.bool;
        default = true;
        example = false;
        description = "Whether an image takes a corrected `trawl.json` [from a USB stick](../install/appliance.md#correct-trawljson) when it boots.";
      };
      minDiskGiB = mkOption {
        type = types.nullOr (types.ints.between 1 65536);
        default = null;
        example = 21;
        description = "The smallest disk that has room for a state partition. The status on the consoles reports a smaller disk. The image sets it; `null` means that there is no such partition.";
      };
    };

    update = {
      enable = mkEnableOption "`update.url` and `update.keyring` as the source of signed updates; `trawl.json` can name another, or the only one";
      url = mkOption {
        type = types.nullOr (types.strMatching "https?://[^[:space:]%@]+/");
        default = null;
        example = "https://updates.example/trawl/";
        description = "The URL of the update directory that `images/publish` writes.";
      };
      keyring = mkOption {
        type = types.nullOr types.path;
        default = null;
        example = literalExpression "./update-key.pgp";
        description = "The OpenPGP public keys that may sign a version, as `gpg --export` writes them.";
      };
      schedule = mkOption {
        type = types.strMatching "hourly|((Mon|Tue|Wed|Thu|Fri|Sat|Sun) )?([01][0-9]|2[0-3]):[0-5][0-9]";
        default = "03:00";
        example = "Sun 02:00";
        description = "When to check for a new version: `hourly`, or a time in UTC, either daily or on one day of the week. Each machine adds a random delay of up to an hour.";
      };
      reboot = mkOption {
        type = types.bool;
        default = true;
        example = false;
        description = "Whether to reboot into a new version in this sensor's turn, when its captures have ended, and after two hours at the latest. Otherwise it starts with the next boot.";
      };
      tries = mkOption {
        type = types.ints.between 1 9;
        default = 3;
        example = 2;
        description = "Number of boots in which a new version may try to pass its checks. After that, the previous version boots again.";
      };
      verifySeconds = mkOption {
        type = types.ints.between 10 3600;
        default = 600;
        example = 300;
        description = "Time that a new version has to pass its checks in each boot.";
      };
    };

    testbed = {
      enable = mkEnableOption "the programs that `trawl-testbed scenario` needs";
      trafficInterface = mkOption {
        type = types.nullOr (types.strMatching "[A-Za-z0-9_.-]{1,15}");
        default = null;
        example = "eth1";
        description = "An interface to send 200 numbered packets a second on, for as long as the machine runs.";
      };
    };
  };
}
