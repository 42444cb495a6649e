# The programs of Trawl in the PATH. An image leaves out those that only tests run, one of which sends packets.
{
  config,
  lib,
  pkgs,
  ...
}:
let
  inherit (config.services.trawl) package captured firstBoot;
  forUsers = pkgs.runCommand "trawl-programs" { } ''
    mkdir -p $out/bin
    ln -s ${package}/bin/* $out/bin/
    rm -f $out/bin/{crdgen,trawl-testbed,trawl-traffic}
  '';
in
{
  config = lib.mkIf (captured.enable || firstBoot.enable) {
    environment.systemPackages = [ (if firstBoot.minDiskGiB == null then package else forUsers) ];
  };
}
