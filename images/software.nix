# What decides whether an image needs patching, for `images/lock check` and the status. The date is the date of the
# nixpkgs commit, because a build time would change the image's hash.
{ analyzers, nixpkgs }:
let
  inherit (nixpkgs.lib.trivial) release;
  year = 2000 + builtins.fromJSON (builtins.substring 0 2 release);
  isOlder = version: other: builtins.compareVersions version other < 0;

  # The first version of each series without known vulnerabilities. Raise it with each security release.
  minimum = {
    Suricata = _: "8.0.9";
    Zeek = version: if isOlder version "8.1" then "8.0.10" else "8.2.2";
  };
  analyzer =
    name: package:
    let
      # Nix sorts a word before every number.
      version = package.version or "unknown";
      needed = minimum.${name} version;
    in
    {
      inherit name version;
      fixedIn = if isOlder version needed then needed else null;
    };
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
    (analyzer "Suricata" analyzers.suricata.package)
    (analyzer "Zeek" analyzers.zeek.package)
  ];
}
