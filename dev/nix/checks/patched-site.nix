# An images/site.nix that replaces both analyzers.
{ lib, pkgs, ... }:
{
  services.trawl.analyzers = lib.genAttrs [ "suricata" "zeek" ] (name: {
    package = pkgs.runCommand "${name}-99.1" {
      version = "99.1";
    } "install -D /usr/bin/true $out/bin/${name}";
  });
}
