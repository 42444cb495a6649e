# The container images, and the manifests that name their digests.
{
  analyzers,
  pkgs,
  trawl,
}:
let
  oci = import ./oci.nix { inherit analyzers pkgs trawl; };
in
oci
// {
  manifests = pkgs.runCommand "trawl-manifests" { } ''
    mkdir $out
    cd $out
    cp -r --no-preserve=mode ${../deploy} deploy
    cp -r ${../crds} crds
    cat ${toString (map (images: "${images}/images.env") (builtins.attrValues oci))} >images.env
    sed -i 's|image: victoriametrics/.*|image: localhost/trawl/search|' deploy/components/search/engine.yaml
    while IFS== read -r _ reference; do
      sed -i "s|image: ''${reference%@*}$|image: $reference|" deploy/base/*.yaml deploy/components/*/*.yaml
    done <images.env
    if grep -r 'image: localhost/[^@]*$' deploy/base deploy/components; then
      echo "these images are missing in images/oci.nix"
      exit 1
    fi
  '';
}
