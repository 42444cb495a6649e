# The container images, the manifests that name them, and the disk images with their updates.
{
  self,
  pkgs,
  nixosSystem,
  trawl,
}:
let
  oci = import ./oci.nix { inherit pkgs trawl; };
  sensor =
    mode:
    (nixosSystem {
      modules = [
        self.nixosModules.sensor
        ./site.nix
        {
          nixpkgs.pkgs = pkgs;
          services.trawl.cluster = { inherit mode; };
        }
      ];
    }).config.system.build;
  join = sensor "join";
  embedded = sensor "embedded";
in
oci
// {
  crds = pkgs.runCommand "trawl-crds" { } "cp -r ${../crds} $out";

  manifests = pkgs.runCommand "trawl-manifests" { } ''
    mkdir $out
    cd $out
    cp -r --no-preserve=mode ${../deploy} deploy
    cp -r ${../crds} crds
    cat ${toString (map (images: "${images}/images.env") (builtins.attrValues oci))} >images.env
    sed -i 's|image: .*|image: localhost/trawl/search|' deploy/components/search/engine.yaml
    while IFS== read -r _ reference; do
      sed -i "s|image: ''${reference%@*}$|image: $reference|" deploy/base/*.yaml deploy/components/*/*.yaml
    done <images.env
    if grep -r 'image: localhost/[^@]*$' deploy/base deploy/components; then
      echo "these images are missing in images/oci.nix"
      exit 1
    fi
  '';

  sensor-image = join.disk;
  sensor-update = join.update;
  sensor-embedded-image = embedded.disk;
  sensor-embedded-update = embedded.update;
}
