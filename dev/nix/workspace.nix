# The Rust workspace, built once: every check reuses the dependencies that the package compiled.
{
  pkgs,
  lib,
  craneLib,
}:
let
  # The crates, and the files that they or their unit tests read. Tests of the whole tree (`--test docs`) need a checkout.
  src = lib.fileset.toSource {
    root = ../../.;
    fileset = lib.fileset.unions [
      ../../Cargo.lock
      ../../Cargo.toml
      ../../clippy.toml
      ../../crates
      ../../crds
      ../../deny.toml
      ../../deploy
      ../../dev/analyzers
      ../../docs
      ../../images/disk.nix
      ../../images/examples
      ../../rustfmt.toml
    ];
  };

  commonArgs = {
    pname = "trawl";
    inherit ((lib.importTOML ../../Cargo.toml).workspace.package) version;
    inherit src;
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

  trawl = craneLib.buildPackage (withDependencies {
    # The tests have a check of their own, below.
    doCheck = false;
    meta = {
      description = "Bounded, verified packet captures from a Kubernetes-managed network sensor";
      license = lib.licenses.asl20;
      platforms = lib.platforms.linux;
    };
  });

  # Each crate with a main.rs, as a package that has this program only.
  programs =
    lib.genAttrs
      (builtins.filter (name: builtins.pathExists (../../crates + "/${name}/src/main.rs")) (
        builtins.attrNames (builtins.readDir ../../crates)
      ))
      (
        name:
        pkgs.runCommand name { meta.mainProgram = name; } "install -D -t $out/bin ${trawl}/bin/${name}"
      );
in
{
  packages = programs // {
    inherit trawl;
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
    clippy = craneLib.cargoClippy (withDependencies {
      cargoClippyExtraArgs = "--all-targets -- --deny warnings";
    });
    crds-drift = pkgs.runCommand "crds-drift" { } ''
      ${trawl}/bin/crdgen $out
      diff -r --exclude=kustomization.yaml ${../../crds} $out
    '';
    deny = craneLib.cargoDeny { inherit (commonArgs) pname version src; };
    doc = craneLib.cargoDoc (withDependencies {
      env.RUSTDOCFLAGS = "--deny warnings";
    });
    fmt = craneLib.cargoFmt { inherit (commonArgs) pname version src; };
    # Unit tests only: packets, clusters and stores need privileges that a build sandbox does not give.
    nextest = craneLib.cargoNextest (withDependencies {
      cargoNextestExtraArgs = "--lib --bins";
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
      pkgs.deadnix
      pkgs.etcd
      pkgs.ethtool
      pkgs.iproute2
      pkgs.jq
      pkgs.kubectl
      pkgs.kubernetes
      pkgs.nixfmt
      pkgs.openssh
      pkgs.shellcheck
      pkgs.tcpdump
      pkgs.wireshark-cli
    ];
  };
}
