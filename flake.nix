{
  description = "Trawl: bounded, verified packet captures from a Kubernetes-managed network sensor";

  inputs = {
    nixpkgs.url = "github:NixOS/nixpkgs/nixos-26.05";
    crane.url = "github:ipetkov/crane";
  };

  outputs =
    {
      self,
      nixpkgs,
      crane,
    }:
    let
      inherit (nixpkgs) lib;
      inherit (lib) nixosSystem;

      workspaceOf =
        pkgs:
        import ./dev/nix/workspace.nix {
          inherit pkgs lib;
          craneLib = crane.mkLib pkgs;
        };

      outputsForMac =
        system:
        let
          pkgs = nixpkgs.legacyPackages.${system};
          inherit ((workspaceOf pkgs).packages) trawlctl;
        in
        {
          packages = {
            inherit trawlctl;
            default = trawlctl;
          };
          formatter = pkgs.nixfmt;
        };

      outputsFor =
        system:
        let
          pkgs = nixpkgs.legacyPackages.${system};
          workspace = workspaceOf pkgs;
          inherit (workspace.packages) trawl trawlctl;
          app = description: program: {
            type = "app";
            inherit program;
            meta = { inherit description; };
          };
        in
        {
          packages =
            workspace.packages
            // import ./images {
              inherit
                self
                pkgs
                nixosSystem
                trawl
                ;
            };
          checks =
            workspace.checks
            // import ./vm-tests { inherit self pkgs; }
            // {
              module-eval = import ./dev/nix/module-eval.nix { inherit self pkgs nixosSystem; };
            };
          apps = {
            demo = app "An alert becomes a capture on this machine; needs root" "${import ./dev/nix/demo.nix {
              inherit pkgs trawl;
            }}";
            trawlctl = app "The command line of Trawl" "${trawlctl}/bin/trawlctl";
          };
          devShells.default = workspace.shell;
          formatter = pkgs.nixfmt;
        };

      # nixpkgs 26.11 has dropped Intel Macs.
      macs = [ "aarch64-darwin" ] ++ lib.optional (lib.trivial.release < "26.11") "x86_64-darwin";
      bySystem =
        lib.genAttrs [ "aarch64-linux" "x86_64-linux" ] outputsFor // lib.genAttrs macs outputsForMac;
    in
    lib.genAttrs [ "apps" "checks" "devShells" "formatter" "packages" ] (
      output: lib.mapAttrs (_: outputs: outputs.${output} or { }) bySystem
    )
    // {
      nixosModules = import ./nixos-modules self;
    };
}
