# Suricata and Zeek: those of nixpkgs, or while they lack security fixes, the versions of analyzer-series.json from their sources.
pkgs:
let
  inherit (import ./analyzer-series.nix) buildable judge;
  patched =
    name: package: build:
    let
      inherit (buildable name) minimum source;
    in
    if (judge name package).fixedIn == null then package else build minimum source;
in
{
  suricata = patched "Suricata" pkgs.suricata (
    version: source:
    pkgs.suricata.overrideAttrs {
      inherit version;
      src = pkgs.fetchurl source;
    }
  );
  zeek = patched "Zeek" pkgs.zeek (import ./zeek.nix pkgs);
}
