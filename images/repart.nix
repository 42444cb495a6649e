# A systemd-repart whose FAT partitions are reproducible. systemd 260 fills them with `mcopy -s`, which follows the
# directory order of the build machine, so EFI/BOOT and EFI/Linux change places. systemd 262 sorts them itself.
pkgs:
let
  script =
    name: text:
    pkgs.runCommand name { } "install -D ${pkgs.writeShellScript name text} $out/bin/${name}";
  mcopy = script "mcopy" ''
    PATH=${pkgs.mtools}/bin
    . ${./sorted-mcopy.sh}
  '';
in
script "systemd-repart" ''
  PATH=${mcopy}/bin:$PATH exec ${pkgs.systemd}/bin/systemd-repart "$@"
''
