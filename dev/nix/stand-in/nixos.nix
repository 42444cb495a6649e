# What NixOS makes of the options that we set: /etc, the units in it, and those of the initrd.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (import ./files.nix { inherit lib pkgs; })
    ini
    link
    tree
    units
    ;
  inherit (lib)
    mapAttrs'
    mapAttrsToList
    nameValuePair
    optional
    ;
  inherit (config) systemd;
  lines = list: lib.concatMapStringsSep "" (line: "${line}\n") list;
  directory =
    path: extension: render:
    mapAttrs' (name: value: nameValuePair "${path}/${name}.${extension}" (render value));

  service = searchPath: name: unit: {
    Service = {
      Environment = mapAttrsToList (key: value: builtins.toJSON "${key}=${value}") (
        { PATH = searchPath unit; } // unit.environment or { }
      );
    }
    // lib.optionalAttrs (unit.script != null) {
      ExecStart = "${
        pkgs.writeShellScript (builtins.replaceStrings [ "@" ] [ "_" ] name) "set -e\n${unit.script}"
      } ${toString unit.scriptArgs or ""}";
    }
    // unit.serviceConfig;
  };
  servicePath =
    unit:
    lib.makeBinPath (
      unit.path
      ++ [
        pkgs.coreutils
        pkgs.findutils
        pkgs.gnugrep
        pkgs.gnused
        pkgs.systemd
      ]
    );

  fstab = lines (
    mapAttrsToList (
      point:
      {
        device,
        fsType,
        options,
      }:
      let
        all =
          options
          ++ optional (builtins.elem point [
            "/"
            "/nix/store"
          ]) "x-initrd.mount";
      in
      "${device} ${point} ${fsType} ${lib.concatStringsSep "," all} 0 ${
        if fsType == "vfat" then "2" else "0"
      }"
    ) config.fileSystems
  );
  tmpfiles =
    paths:
    lines (
      builtins.concatLists (
        mapAttrsToList (
          path:
          mapAttrsToList (
            type: rule:
            toString (
              [
                type
                path
              ]
              ++ map (field: rule.${field} or "-") [
                "mode"
                "user"
                "group"
                "age"
                "argument"
              ]
            )
          )
        ) paths
      )
    );
  osRelease = lines [
    "ID=nixos"
    "PRETTY_NAME=Stand-in"
    "IMAGE_ID=${toString config.system.image.id}"
    "IMAGE_VERSION=${toString config.system.image.version}"
  ];

  etc =
    builtins.mapAttrs (
      _: file: if file.text != null then file.text else link file.source
    ) config.environment.etc
    // units "service" (service servicePath) systemd.services
    // units "timer" (_: timer: { Timer = timer.timerConfig; }) systemd.timers
    // directory "systemd/system" "target" (
      target:
      assert !target.enable;
      link "/dev/null"
    ) systemd.targets
    // directory "systemd/network" "network" (
      n:
      ini {
        Match = n.matchConfig;
        Link = n.linkConfig;
        Network = n.networkConfig;
      }
      + lib.concatMapStringsSep "" (route: ini { Route = route; }) n.routes
    ) systemd.network.networks
    // directory "systemd/network" "netdev" (
      n: ini { NetDev = n.netdevConfig; }
    ) systemd.network.netdevs
    // directory "sysupdate.d" "transfer" (
      t:
      ini (builtins.mapAttrs (_: builtins.mapAttrs (_: v: if builtins.isList v then toString v else v)) t)
    ) systemd.sysupdate.transfers
    // directory "tmpfiles.d" "conf" tmpfiles systemd.tmpfiles.settings
    // {
      inherit fstab;
      os-release = osRelease;
      "modules-load.d/nixos.conf" = lines config.boot.kernelModules;
      "sysctl.d/60-nixos.conf" = lines (
        mapAttrsToList (key: value: "${key}=${toString value}") config.boot.kernel.sysctl
      );
      "systemd/system.conf" = ini { inherit (systemd.settings) Manager; };
      "udev/rules.d/99-local.rules" = toString config.services.udev.extraRules;
      "sysusers.d/nixos.conf" = lines (
        mapAttrsToList (
          name: group: "g ${name} ${if group.gid == null then "-" else toString group.gid}"
        ) config.users.groups
        ++ mapAttrsToList (
          name: user:
          assert user.isSystemUser;
          "u ${name} -:${user.group}"
        ) config.users.users
      );
      search-path = lib.makeBinPath config.environment.systemPackages;
    };

  initrdEtc =
    units "service" (service (_: "/bin:/sbin")) config.boot.initrd.systemd.services
    // directory "repart.d" "conf" (partition: ini { Partition = partition; }) systemd.repart.partitions
    // {
      sysroot-fstab = fstab;
      os-release = osRelease;
    };

  failed = builtins.filter (check: !check.assertion) config.assertions;
in
{
  systemd.services = lib.mkIf (systemd.network.wait-online.timeout != null) {
    systemd-networkd-wait-online.serviceConfig.ExecStart = [
      ""
      "${pkgs.systemd}/lib/systemd/systemd-networkd-wait-online --timeout=${toString systemd.network.wait-online.timeout}"
    ];
  };
  systemd.package = pkgs.systemd;
  virtualisation.qemu.package = pkgs.qemu;
  systemd.network.enable = config.networking.useNetworkd == true;
  system.build = rec {
    toplevel =
      if failed == [ ] then tree "etc" etc else throw (lines (builtins.catAttrs "message" failed));
    activatedEtc = pkgs.withAllPrograms "activated-etc" { inherit toplevel; } ". ${./activation.sh}";
    initrdFiles = tree "initrd-etc" initrdEtc;
    initrd = pkgs.withAllPrograms "initrd" {
      inherit initrdFiles;
      closure = pkgs.closureInfo { rootPaths = [ initrdFiles ]; };
      moreUnits =
        config.boot.initrd.systemd.additionalUpstreamUnits
        ++ optional (config.boot.initrd.systemd.repart.enable == true) "systemd-repart.service";
      moreModules =
        config.boot.initrd.availableKernelModules
        ++ builtins.attrNames config.boot.initrd.supportedFilesystems;
    } ". ${./modules.sh}; . ${./initrd.sh}";
  };

}
