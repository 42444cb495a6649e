# Turns store paths into CycloneDX. A package is HASH-NAME-VERSION[-OUTPUT]. Any other path, such as a unit, is a file.
def package:
  capture("^(?<name>.+?)-(?<version>[0-9][^-]*(-unstable)?(-[0-9][^-]*)*)(-[a-z]+)*$")
  | . + {type: "library", purl: "pkg:nix/\(.name | @uri)@\(.version | @uri)"};

{
  bomFormat: "CycloneDX", specVersion: "1.5", version: 1,
  metadata: {component: {type: "operating-system", $name, $version}},
  components: [inputs | sub(".*/"; "") | {"bom-ref": .} + (.[33:] | package // {type: "file", name: .})] | sort_by(.name, .["bom-ref"])
}
