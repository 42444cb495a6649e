# The checks of dev/nix-check that are evaluated or built with the stand-in for nixpkgs.
let
  flake = import ../stand-in { };
  pkgs = flake.inputs.nixpkgs.legacyPackages.x86_64-linux;
  inherit (pkgs) lib;
  checks = flake.checks.x86_64-linux;
  packages = flake.packages.x86_64-linux;
  inherit (checks.module-eval) configurations;
  updated = checks.vm-test-update.nodes.sensor;

  check = name: inputs: pkgs.withAllPrograms name inputs ". ${./. + "/${name}.sh"}; touch $out";
  systems = map (config: config.system.build.toplevel) (builtins.attrValues configurations);
  isVmTest = name: builtins.match "vm-test-.*" name != null;
  vmTests = map (name: checks.${name}) (builtins.filter isVmTest (builtins.attrNames checks));

  withRelease =
    release:
    import ../stand-in {
      lib = lib // {
        trivial = { inherit release; };
      };
    };
  macOutputs = release: system: [
    (withRelease release).packages.${system}.trawlctl
    (withRelease release).formatter.${system}.drvPath
  ];

  promised = {
    apps = [
      "demo"
      "trawlctl"
    ];
    checks = [
      "clippy"
      "crds-drift"
      "deny"
      "doc"
      "fmt"
      "module-eval"
      "nextest"
    ];
    devShells = [ "default" ];
    packages = [
      "crds"
      "default"
      "manifests"
      "oci-search"
      "oci-suricata"
      "oci-trawl"
      "oci-zeek"
      "sbom"
      "sensor-embedded-image"
      "sensor-embedded-sbom"
      "sensor-embedded-update"
      "sensor-image"
      "sensor-sbom"
      "sensor-update"
      "trawl"
      "trawl-appliance"
      "trawl-captured"
      "trawlctl"
    ];
  };
  # Laziness hides errors, so every value that we define is forced.
  force =
    value:
    if value ? drvPath then
      value.drvPath
    else if builtins.isAttrs value then
      builtins.mapAttrs (_: force) (removeAttrs value [ "nixpkgs" ])
    else if builtins.isList value then
      map force value
    else
      value;
  evaluated = name: value: builtins.deepSeq (force value) (pkgs.writeText name "");
in
{
  outputs = evaluated "outputs" (
    lib.genAttrs [ "aarch64-linux" "x86_64-linux" ] (
      system:
      lib.mapAttrs (output: map (name: flake.${output}.${system}.${name})) promised
      // {
        formatter = flake.formatter.${system};
      }
    )
    // {
      macs =
        assert !(withRelease "26.11").packages ? x86_64-darwin;
        [
          (macOutputs "26.05" "x86_64-darwin")
          (macOutputs "26.11" "aarch64-darwin")
        ];
    }
  );
  modules = checks.module-eval;
  options = evaluated "options" [
    configurations
    (map (test: test.nodes) vmTests)
  ];
  reference = pkgs.writeText "nixos-options.md" (import ./reference.nix lib);
  packages = pkgs.writeText "packages" (toString [
    checks.crds-drift
    packages.crds
    packages.manifests
    packages.trawlctl
  ]);
  trawlctl = evaluated "trawlctl" (
    if
      packages.trawlctl.arguments.cargoExtraArgs or "" == "--locked --package trawlctl"
      && !packages.trawlctl.arguments ? cargoArtifacts
    then
      packages.trawlctl
    else
      throw "trawlctl compiles more than its own crates"
  );
  archives = check "archives" {
    inherit (packages.oci-trawl) archives;
    directory = packages.oci-trawl;
  };

  units = check "units" {
    inherit systems;
    inherit (updated.system.build) initrdFiles;
  };
  flags = check "flags" {
    inherit systems vmTests;
    inherit (packages) trawl;
  };
  partitions = check "partitions" {
    inherit (updated.system.build) disk initrdFiles;
    inherit (updated.services.trawl.firstBoot) minDiskGiB;
  };
  updates = check "updates" {
    inherit (updated.system.build) disk initrdFiles toplevel;
    inherit (updated.system.build.published) broken good;
    publish = ../../../images/publish;
  };
  site = check "site" {
    inherit (configurations.embedded.system.build) toplevel;
    inherit (packages) manifests;
    preloaded = configurations.embedded.services.k3s.images;
    sbom = packages.sensor-embedded-sbom;
    software = builtins.toJSON packages.sensor-embedded-image.software;
    suricata = packages.oci-suricata;
    zeek = packages.oci-zeek;
  };
  firmware = check "firmware" { inherit (configurations.join.hardware) firmware; };
  hardware = check "hardware" {
    inherit (configurations.join.boot) kernelParams;
    inherit (configurations.join.hardware) firmware;
    amd = configurations.join.hardware.cpu.amd.updateMicrocode;
    intel = configurations.join.hardware.cpu.intel.updateMicrocode;
    modules = configurations.join.boot.initrd.availableKernelModules;
  };
  demo = check "demo" { demo = flake.apps.x86_64-linux.demo.program; };
  embedded = check "embedded" { inherit (configurations.embedded.system.build) toplevel; };
  unit-tests = import ./unit-tests.nix {
    inherit pkgs;
    nextest = checks.nextest.arguments;
  };

  # For the checks that run outside the sandbox.
  firewall = pkgs.runCommand "firewall" { } ''
    install -D ${configurations.join.systemd.services.firewall.serviceConfig.ExecStart} $out/join
    install -D ${configurations.embedded.systemd.services.firewall.serviceConfig.ExecStart} $out/embedded
  '';
  sources = pkgs.writeText "sources" (lib.concatStringsSep "\n" checks.nextest.arguments.src);
  program-sources = pkgs.writeText "sources" (lib.concatStringsSep "\n" packages.trawl.arguments.src);
  pre-configure = pkgs.writeText "pre-configure" (packages.trawl.arguments.preConfigure or "");
  headers = pkgs.writeText "headers" (toString checks.doc.arguments.env.C_INCLUDE_PATH or "");
}
