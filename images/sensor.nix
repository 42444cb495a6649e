# The system of a sensor that is flashed: no package manager, no password, and nothing to write to but /var.
{
  config,
  lib,
  modulesPath,
  pkgs,
  ...
}:
let
  isEmbedded = config.services.trawl.cluster.mode == "embedded";
  inherit (config.services.trawl) captured;
in
{
  imports = [
    "${modulesPath}/profiles/image-based-appliance.nix"
    ./disk.nix
    ./firmware.nix
  ];

  system.stateVersion = "26.05";
  system.image = {
    id = if isEmbedded then "trawl-sensor-embedded" else "trawl-sensor";
    version = lib.mkDefault (lib.importTOML ../Cargo.toml).workspace.package.version;
  };

  services.trawl = {
    captured.enable = true;
    captured.historyFromMemory = lib.mkDefault (
      captured.historyMiB == 256 && captured.memoryMaxMiB == 1536 && captured.hugePages == 0
    );
    captured.diskHistory.size = lib.mkDefault "25%";
    captured.mirrorInterfaces = lib.mkDefault [
      "en*"
      "eth*"
    ];
    cluster.enable = lib.mkDefault true;
    firstBoot.enable = true;
  };

  # NixOS adds NVMe, AHCI, MMC and USB, and firmware.nix the controllers that need firmware.
  boot.initrd.availableKernelModules = [
    "aacraid"
    "arcmsr"
    "megaraid_sas"
    "mpi3mr"
    "mpt3sas"
    "mptsas"
    "mptspi"
    "sdhci_acpi"
    "sdhci_pci"
    "uas"
    "usb_storage"
    "virtio_blk"
    "virtio_mmio"
    "virtio_pci"
    "virtio_scsi"
    "xhci_pci_renesas"
  ]
  ++ lib.optionals (pkgs.stdenv.hostPlatform.efiArch == "x64") [
    "3w-9xxx"
    "3w-sas"
    "hpsa"
    "hv_storvsc"
    "smartpqi"
    "vmd"
    "vmw_pvscsi"
  ];
  boot.kernelParams = [
    # The last one becomes /dev/console. systemd prints its errors there, and can hang if that is a missing serial port.
    "console=ttyS0,115200"
    "console=tty0"
    # /etc is new at every boot.
    "systemd.machine_id=firmware"
    # Reboots after a failed boot, so that the version uses up its tries and is rolled back.
    "boot.panic_on_fail"
    "panic=10"
  ];
  systemd.enableEmergencyMode = false;
  systemd.settings.Manager.RuntimeWatchdogSec = "2min";

  # There is no password to log in with, and a login prompt would clear the status.
  systemd.targets.getty.enable = false;
  users.allowNoPasswordLogin = true;
  services.openssh = {
    enable = true;
    authorizedKeysFiles = [ "/run/trawl-node/authorized_keys" ];
    hostKeys = [
      {
        type = "ed25519";
        path = "/var/lib/ssh/ssh_host_ed25519_key";
      }
    ];
    settings = {
      KbdInteractiveAuthentication = false;
      PasswordAuthentication = false;
    };
  };
  systemd.services.sshd = {
    after = [ "trawl-first-boot.service" ];
    unitConfig.ConditionFileNotEmpty = "/run/trawl-node/authorized_keys";
  };
}
