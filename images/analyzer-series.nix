# Judges the package of an analyzer by analyzer-series.json, which lists its supported series from the oldest to the newest.
let
  table = builtins.fromJSON (builtins.readFile ./analyzer-series.json);
  isOlder = version: other: builtins.compareVersions version other < 0;
  seriesOf = version: builtins.head (builtins.match "([^.]*\\.?[^.]*).*" version);
in
{
  supportStatus =
    name: package:
    let
      # Nix sorts a word before every number.
      version = package.version or "unknown";
      notOlder = builtins.filter (minimum: !isOlder (seriesOf minimum) (seriesOf version)) (
        map (series: series.minimum) table.analyzers.${name}
      );
      isTooNew = notOlder == [ ];
      needed = builtins.head notOlder;
      # Nix sorts 9.0.1-rc1 after 9.0.1.
      isPreRelease = builtins.match "${needed}-.*" version != null;
    in
    {
      inherit isTooNew name version;
      fixedIn = if !isTooNew && (isOlder version needed || isPreRelease) then needed else null;
    };

  # The series that the flake can build by itself.
  buildable = name: builtins.head (builtins.filter (series: series ? source) table.analyzers.${name});
}
