# The Nix packages of a system and of its container images, in CycloneDX 1.5.
{ config, pkgs }:
let
  inherit (config.system.image) id version;
  # Nix cannot see the store paths inside a compressed container image.
  packed = builtins.concatMap (image: image.packages or [ ]) config.services.trawl.cluster.images;
  closure = pkgs.closureInfo { rootPaths = [ config.system.build.toplevel ] ++ packed; };
in
pkgs.runCommand "${id}-sbom" { nativeBuildInputs = [ pkgs.jq ]; } ''
  mkdir $out
  jq --null-input --raw-input --arg name ${id} --arg version ${version} --from-file ${./sbom.jq} \
    <${closure}/store-paths >$out/${id}_${version}.cdx.json
''
