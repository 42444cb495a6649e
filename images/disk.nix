# The partitions of the image, those that its first boot adds, and the files of an update.
#
#   image:       ESP | configuration | hash A | store A
#   first boot:  ESP | configuration | hash A | store A       | hash B | store B       | state
{
  config,
  lib,
  modulesPath,
  options,
  pkgs,
  ...
}:
let
  inherit (config.system.image) id version;
  inherit (config.image.repart.verityStore) partitionIds;
  inherit (pkgs.stdenv.hostPlatform) efiArch;

  # In MiB. No update can change them. The hashes of a store take 1/127 of its size.
  sizes = {
    esp = 512;
    configuration = 64;
    hash = 64;
    store = 6144;
    state = 8192;
  };
  neededMiB = sizes.esp + sizes.configuration + 2 * (sizes.hash + sizes.store) + sizes.state;
  fixed = mib: {
    SizeMinBytes = "${toString mib}M";
    SizeMaxBytes = "${toString mib}M";
  };
  state = "/dev/disk/by-partlabel/trawl-state";
in
{
  imports = [ "${modulesPath}/image/repart.nix" ];

  services.trawl.firstBoot = {
    file = "/config/trawl.json";
    minDiskGiB = neededMiB / 1024 + 1;
  };

  image.repart = {
    name = id;
    package = lib.mkDefault (import ./repart.nix pkgs.buildPackages);
    split = true;
    verityStore.enable = true;
    mkfsOptions.erofs = [
      # Its blocks must not be smaller than those of dm-verity.
      "-b4096"
      "-zlz4"
      # An optimised Nix store has hard links between equal files, which would change the hash.
      "--hard-dereference"
    ];
    partitions = {
      ${partitionIds.esp} = {
        contents."/EFI/BOOT/BOOT${lib.toUpper efiArch}.EFI".source =
          "${config.systemd.package}/lib/systemd/boot/efi/systemd-boot${efiArch}.efi";
        repartConfig = fixed sizes.esp // {
          Type = "esp";
          Format = "vfat";
          Label = "trawl-esp";
          SplitName = "-";
        };
      };
      "05-configuration" = {
        contents."/trawl.example.json".source = ./examples + "/${config.services.trawl.cluster.mode}.json";
        # The type that Windows and macOS show as a drive.
        repartConfig = fixed sizes.configuration // {
          Type = "ebd0a0a2-b9e5-4433-87c0-68b6b72699c7";
          Format = "vfat";
          Label = "TRAWL-CONF";
          SplitName = "-";
        };
      };
      # It cannot grow later, because the store follows it.
      ${partitionIds.store-verity}.repartConfig = fixed sizes.hash // {
        Label = "hash_${version}";
        SplitName = "hash";
        Minimize = "off";
        # The default is the sector size, which takes eight times the room.
        VerityDataBlockSizeBytes = 4096;
        VerityHashBlockSizeBytes = 4096;
      };
      # The limit makes the build fail for a version that no sensor could install.
      ${partitionIds.store}.repartConfig = {
        Label = "store_${version}";
        SplitName = "store";
        Minimize = "best";
        SizeMaxBytes = "${toString sizes.store}M";
      };
    };
  }
  # An option of NixOS after 26.05.
  // lib.optionalAttrs (options.image.repart ? enable) { enable = true; };

  systemd.repart.partitions = {
    "10-hash-a" = fixed sizes.hash // {
      Type = "usr-verity";
    };
    "20-store-a" = fixed sizes.store // {
      Type = "usr";
    };
    "30-hash-b" = fixed sizes.hash // {
      Type = "usr-verity";
      Label = "_empty";
    };
    "40-store-b" = fixed sizes.store // {
      Type = "usr";
      Label = "_empty";
    };
    # Not the type `var`, which is bound to the machine ID.
    "50-state" = {
      Type = "linux-generic";
      Format = "ext4";
      Label = "trawl-state";
      SizeMinBytes = "${toString sizes.state}M";
    };
  };

  # The image itself has no boot counter: there is no version to roll back to.
  boot.loader.grub.enable = false;
  boot.initrd.supportedFilesystems.ext4 = true;
  boot.initrd.systemd = {
    repart.enable = true;
    # repart finds the disk by /usr. NixOS orders it after the root, and leaves this target out.
    additionalUpstreamUnits = [ "initrd-usr-fs.target" ];
    services.systemd-repart = {
      after = lib.mkForce [ "initrd-usr-fs.target" ];
      # At the first boot only. It would take the slot of an interrupted update for a missing one.
      unitConfig.ConditionPathExists = "!${state}";
      # Reserves 5 % of the state partition for root, so that k3s keeps running when captures fill the disk.
      serviceConfig.Environment = "SYSTEMD_REPART_MKFS_OPTIONS_EXT4=-m5";
    };

    # The kernel's log reaches every console, and the messages of systemd only the last one. The boot fails after 90 s.
    services.trawl-missing-disk = {
      description = "Report of a disk that is not found";
      wantedBy = [ "initrd.target" ];
      unitConfig.DefaultDependencies = false;
      script = ''
        udevadm wait --timeout=45 /dev/disk/by-partlabel/trawl-esp 2>/dev/null ||
          echo "<0>Trawl: its disk was not found. The image has no driver for the disk's controller, or the disk has sectors of 4096 bytes. Set the controller to AHCI, or use another disk." >/dev/kmsg
      '';
    };

    # Not in `fileSystems`, where a missing /var ends the boot. Without it captured still works, and the console says why
    # the rest does not.
    services.trawl-state = {
      description = "State partition of this sensor";
      wantedBy = [ "initrd-fs.target" ];
      before = [ "initrd-fs.target" ];
      wants = [ "systemd-repart.service" ];
      after = [
        "systemd-repart.service"
        "sysroot.mount"
      ];
      unitConfig.DefaultDependencies = false;
      serviceConfig = {
        Type = "oneshot";
        RemainAfterExit = true;
      };
      script = ''
        udevadm wait --timeout=15 ${state}
        fsck.ext4 -y ${state} || [ $? -lt 4 ]
        mount --mkdir -t ext4 -o noatime ${state} /sysroot/var
        # Keeps the UID maps of NixOS in memory. It creates no users if a power cut or a full disk has damaged them.
        mount --mkdir -t tmpfs -o mode=0755 tmpfs /sysroot/var/lib/nixos
        # systemd advances the clock to the time that it has saved there, which would undo a correction in the firmware.
        mount --mkdir -t tmpfs -o mode=0755 tmpfs /sysroot/var/lib/systemd/timesync
      '';
    };
  };
  systemd.services.k3s.unitConfig.ConditionPathIsMountPoint = "/var";

  fileSystems = {
    "/" = {
      device = "tmpfs";
      fsType = "tmpfs";
      options = [ "mode=0755" ];
    };
    "/nix/store" = {
      device = "/usr/nix/store";
      fsType = "none";
      options = [ "bind" ];
    };
    "/boot" = {
      device = "/dev/disk/by-partlabel/trawl-esp";
      fsType = "vfat";
      # Otherwise a file that was renamed shortly before a power cut is empty afterwards.
      options = [
        "dirsync"
        "nofail"
        "umask=0077"
      ];
    };
    "/config" = {
      device = "/dev/disk/by-partlabel/TRAWL-CONF";
      fsType = "vfat";
      options = [
        "nofail"
        "ro"
        "umask=0077"
      ];
    };
  };
  # /usr is the read-only store.
  system.activationScripts.usrbinenv = lib.mkForce "";

  # Older releases of NixOS have the image with the kernel under another name.
  system.build.disk =
    config.system.build.${if options.image.repart ? image then "image" else "finalImage"};

  system.build.update =
    pkgs.runCommand "${id}-${version}-update" { nativeBuildInputs = [ pkgs.jq ]; }
      ''
        mkdir $out
        image=${config.system.build.disk}
        for part in hash store; do
          uuid=$(jq -er --arg name "$part"_${version} '.[] | select(.label == $name).uuid' $image/repart-output.json)
          ln -s "$(realpath -e $image/${config.image.baseName}.$part.raw)" "$out/${id}_${version}_$uuid.$part"
        done
        ln -s ${config.system.build.uki}/${config.system.boot.loader.ukiFile} $out/${id}_${version}.efi
      '';
}
