# The microcode of CPUs, and the firmware of wired NICs and disk controllers.
# Most of linux-firmware is for graphics, Wi-Fi and phones.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  isX86 = pkgs.stdenv.hostPlatform.efiArch == "x64";
  # The drivers of SCSI, SAS and Fibre Channel controllers, with their firmware. The system may be on such a disk.
  diskControllers = {
    advansys = "advansys";
    bfa = "cbfw-* ct2fw-* ctfw-*";
    qla1280 = "qlogic";
    qla2xxx = "ql2*_fw.bin";
  }
  // lib.optionalAttrs isX86 { isci = "isci"; };

  # The build fails without one of these, so that an update cannot lose a common NIC unnoticed.
  required = "bnx2 bnx2x cxgb4 intel/ice qed rtl_nic tigon";
  # linux-firmware drops files of old devices from time to time.
  optional = toString [
    "3com acenic adaptec cxgb3 e100 kaweth liquidio myri10ge_* myricom netronome phanfw.bin slicoss sun tehuti"
    # Ethernet PHYs.
    "aeonsemi airoha microchip"
    (builtins.attrValues diskControllers)
  ];

  firmware = pkgs.runCommand "linux-firmware-${pkgs.linux-firmware.version}-sensor" { } ''
    mkdir -p $out/lib/firmware
    cd ${pkgs.linux-firmware}/lib/firmware
    for path in ${required}; do
      [ -e $path ] || { echo "linux-firmware has no $path; correct images/firmware.nix"; exit 1; }
    done
    for path in ${required} ${optional}; do
      [ ! -e "$path" ] || cp -r --no-preserve=mode --parents "$path" $out/lib/firmware
    done
    # A link may lead to a file that was left out.
    for link in $(find $out/lib/firmware -xtype l -printf '%P\n'); do
      rm "$out/lib/firmware/$link"
      cp -rL --no-preserve=mode "$link" "$out/lib/firmware/$link"
    done
  '';
in
{
  config = lib.mkMerge [
    { boot.initrd.availableKernelModules = builtins.attrNames diskControllers; }
    (lib.mkIf isX86 {
      hardware.cpu.amd.updateMicrocode = lib.mkDefault true;
      hardware.cpu.intel.updateMicrocode = lib.mkDefault true;
    })
    (lib.mkIf (config.hardware.enableRedistributableFirmware != true) {
      hardware.firmware = [ firmware ];
      # Keeps the status on UEFI's framebuffer. A graphics driver without its firmware can leave the screen dark.
      boot.kernelParams = [ "nomodeset" ];
    })
  ];
}
