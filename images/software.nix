# What decides whether an image needs patching, for `images/lock check` and the status. The date is the date of the
# nixpkgs commit, because a build time would change the image's hash.
{ analyzers, nixpkgs }:
let
  inherit (nixpkgs.lib.trivial) release;
  year = 2000 + builtins.fromJSON (builtins.substring 0 2 release);
  series = import ./analyzer-series.nix;
in
{
  inherit release;
  # An input that is a store path has the time 0 or 1.
  lastModified = if nixpkgs.lastModified or 0 > 1 then nixpkgs.lastModified else null;
  # A release of May or November gets security updates for seven months.
  supportedUntil =
    if builtins.substring 3 2 release == "05" then
      "${toString year}-12-31"
    else
      "${toString (year + 1)}-06-30";
  analyzers = [
    (series.supportStatus "Suricata" analyzers.suricata.package)
    (series.supportStatus "Zeek" analyzers.zeek.package)
  ];
}
