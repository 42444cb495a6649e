# /etc of the systems that dev/lib/container.sh boots.
let
  flake = import ./. { isBootable = true; };
  pkgs = flake.inputs.nixpkgs.legacyPackages.x86_64-linux;
  system = systemWith { };
  systemWith =
    module: services:
    (flake.inputs.nixpkgs.lib.nixosSystem {
      modules = [
        flake.nixosModules.sensor
        module
        {
          inherit services;
          nixpkgs.pkgs = pkgs;
        }
      ];
    }).config.system.build.activatedEtc;
in
{
  join = system { };
  embedded = system { trawl.cluster.mode = "embedded"; };

  # Trusts the server of its rules.
  privateCa =
    { caPem }:
    system {
      trawl.cluster = {
        mode = "embedded";
        configuration.content = { inherit caPem; };
      };
    };

  # A control plane that other nodes can join. They reach its pods through the VXLAN of flannel.
  server = systemWith { networking.firewall.allowedUDPPorts = [ 8472 ]; } {
    trawl.cluster.mode = "embedded";
    k3s.nodeIP = "198.51.100.5";
  };

  # A version without the CRD of PortMirror and the role trawl-viewer.
  older = system {
    trawl.cluster = {
      mode = "embedded";
      deployment = pkgs.runCommand "older-manifests" { } ''
        cp -r --no-preserve=mode ${flake.packages.x86_64-linux.manifests} $out
        sed -i /portmirrors/d $out/crds/kustomization.yaml
        grep -rlw trawl-viewer $out/deploy | xargs sed -i s/trawl-viewer/trawl-older-viewer/
      '';
    };
  };
}
