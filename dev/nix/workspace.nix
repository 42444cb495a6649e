# The Rust workspace, built once: every check reuses the dependencies that the package compiled.
{
  pkgs,
  lib,
  craneLib,
}:
let
  sourceOf =
    files:
    lib.fileset.toSource {
      root = ../../.;
      fileset = lib.fileset.unions files;
    };
  # The crates, and the files that their programs include. A change elsewhere compiles nothing.
  programFiles = [
    ../../Cargo.lock
    ../../Cargo.toml
    ../../crates
    ../../deploy/base/download-tickets.yaml
    ../../deploy/base/gateway-rbac.yaml
    ../../deploy/samples
    ../../images/analyzer-series.json
  ];
  # With what the unit tests and the linters read. Tests of the whole tree (`--test docs`) need a checkout.
  src = sourceOf (
    programFiles
    ++ [
      ../../clippy.toml
      ../../crds
      ../../deny.toml
      ../../deploy
      ../../dev/analyzers
      ../../docs
      ../../images/disk.nix
      ../../images/examples
      ../../rustfmt.toml
    ]
  );

  commonArgs = {
    pname = "trawl";
    inherit ((lib.importTOML ../../Cargo.toml).workspace.package) version;
    src = sourceOf programFiles;
    strictDeps = true;

    # clang makes the bindings of libxdp and libbpf, and the BPF objects inside xsk-rs.
    nativeBuildInputs = [
      pkgs.gnum4
      pkgs.pkg-config
      pkgs.rustPlatform.bindgenHook
    ];
    buildInputs = [
      pkgs.elfutils
      pkgs.libpcap
      pkgs.zlib
    ];
    # Not in `env`, because stdenv overwrites AR.
    preConfigure = "export AR=${pkgs.writeShellScript "sorted-ar" (builtins.readFile ./sorted-ar.sh)}";
    env = {
      # The wrapper of nixpkgs adds flags that the BPF target refuses.
      CLANG = "${pkgs.llvmPackages.clang-unwrapped}/bin/clang";
      # libxdp-sys looks for the headers of the kernel in /usr/include.
      C_INCLUDE_PATH = "${pkgs.linuxHeaders}/include";
    };
  };

  cargoArtifacts = craneLib.buildDepsOnly commonArgs;
  withDependencies =
    args:
    commonArgs // { inherit cargoArtifacts; } // args // { env = commonArgs.env // args.env or { }; };

  check = args: withDependencies (args // { inherit src; });

  # Each new Rust brings new warnings, which must not fail an update of flake.lock.
  lintLevel =
    if "${pkgs.rustc.version}\n" == builtins.readFile ../linters/rust-version then
      "--deny warnings"
    else
      "--cap-lints warn";

  trawl = craneLib.buildPackage (withDependencies {
    # The tests have a check of their own, below.
    doCheck = false;
    meta = {
      description = "Bounded, verified packet captures from a Kubernetes-managed network sensor";
      license = lib.licenses.asl20;
      platforms = lib.platforms.linux;
    };
  });

  # Compiles only its own crates, none of which needs Linux or the toolchain for BPF.
  trawlctl = craneLib.buildPackage {
    inherit (commonArgs) version src strictDeps;
    pname = "trawlctl";
    cargoExtraArgs = "--locked --package trawlctl";
    doCheck = false;
    nativeBuildInputs = [ pkgs.pkg-config ];
    buildInputs = [ pkgs.libpcap ];
    meta.mainProgram = "trawlctl";
  };

  entriesOf = directory: builtins.attrNames (builtins.readDir directory);
  # The crates of a folder of crates/ that have a main.rs.
  programsIn =
    folder:
    map (name: "trawl-${name}") (
      builtins.filter (name: builtins.pathExists (../../crates + "/${folder}/${name}/src/main.rs")) (
        entriesOf (../../crates + "/${folder}")
      )
    );
  programNames = builtins.concatMap programsIn (
    builtins.filter (folder: folder != "trawlctl") (entriesOf ../../crates)
  );

  # Each program as a package that has this program only.
  programs = lib.genAttrs programNames (
    name:
    pkgs.runCommand name { meta.mainProgram = name; } "install -D -t $out/bin ${trawl}/bin/${name}"
  );
in
{
  packages = programs // {
    inherit trawl trawlctl;
    default = trawl;
    sbom = craneLib.mkCargoDerivation (
      commonArgs
      // {
        pnameSuffix = "-sbom";
        cargoArtifacts = null;
        doInstallCargoArtifacts = false;
        nativeBuildInputs = [ pkgs.jq ];
        buildPhaseCargoCommand = "bash ${../sbom} >trawl.cdx.json";
        installPhaseCommand = "install -D -m 0644 -t $out trawl.cdx.json";
      }
    );
  };

  checks = {
    clippy = craneLib.cargoClippy (check {
      cargoClippyExtraArgs = "--all-targets -- ${lintLevel}";
    });
    crds-drift = pkgs.runCommand "crds-drift" { } ''
      ${trawl}/bin/crdgen $out
      diff -r --exclude=kustomization.yaml ${../../crds} $out
    '';
    deny = craneLib.cargoDeny {
      inherit (commonArgs) pname version;
      inherit src;
    };
    doc = craneLib.cargoDoc (withDependencies {
      env.RUSTDOCFLAGS = lintLevel;
    });
    fmt = craneLib.cargoFmt {
      inherit (commonArgs) pname version;
      inherit src;
    };
    # Unit tests only: packets, clusters and stores need privileges that a build sandbox does not give.
    nextest = craneLib.cargoNextest (check {
      cargoNextestExtraArgs = "--lib --example bench --example soak";
      # The HTTPS client refuses to start without any authority.
      env.SSL_CERT_FILE = "${pkgs.cacert}/etc/ssl/certs/ca-bundle.crt";
    });
  };

  # Not `checks`: the shell would take over their variables, and not all of them are made by crane.
  shell = craneLib.devShell {
    inputsFrom = [ trawl ];
    inherit (commonArgs) env;
    TRAWL_PACKAGES = "provided";
    packages = [
      pkgs.cargo-deny
      pkgs.cargo-nextest
      pkgs.curl
      pkgs.deadnix
      pkgs.dnsmasq
      pkgs.etcd
      pkgs.ethtool
      pkgs.gnupg
      pkgs.iproute2
      pkgs.jq
      pkgs.kubectl
      pkgs.kubernetes
      pkgs.mtools
      pkgs.nixfmt
      pkgs.openssh
      pkgs.sbsigntool
      pkgs.shellcheck
      pkgs.socat
      pkgs.suricata
      pkgs.tcpdump
      pkgs.util-linux
      pkgs.wireshark-cli
      # Alone, because its links would hide the programs of the same names.
      (pkgs.runCommand "busybox" { } "install -D -t $out/bin ${pkgs.busybox}/bin/busybox")
    ];
  };
}
