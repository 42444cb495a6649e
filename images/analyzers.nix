# Takes Suricata and Zeek from nixpkgs. While a package lacks security fixes, builds the version of analyzer-series.json from its source.
pkgs:
let
  inherit (import ./analyzer-series.nix) buildable supportStatus;
  patched =
    name: package: build:
    let
      inherit (buildable name) minimum source;
    in
    if (supportStatus name package).fixedIn == null then package else build minimum source;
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
