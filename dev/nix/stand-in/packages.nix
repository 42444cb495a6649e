# The packages of nixpkgs that we name. Each has the programs of its Debian packages and no others, so that a build or a
# service fails when it does not ask for what it runs.
{
  isBootable,
  lib,
  system,
}:
let
  build =
    name: attributes: script:
    derivation (
      removeAttrs attributes [
        "meta"
        "passthru"
      ]
      // {
        inherit name script;
        system = builtins.currentSystem;
        builder = "/bin/bash";
        args = [
          "-euo"
          "pipefail"
          "-c"
          "eval \"$script\""
        ];
      }
    )
    // attributes.passthru or { };
  withAllPrograms = name: attributes: build name ({ PATH = "/usr/bin:/usr/sbin"; } // attributes);

  fromDebian =
    name: debian:
    withAllPrograms name { } ''
      mkdir -p $out/bin
      ln -s /usr/lib $out/lib
      for package in ${debian}; do grep -E '^/usr/s?bin/.' /dpkg/$package.list; done | xargs ln -sft $out/bin
    '';
  # No build or service here runs it.
  placeholder = name: withAllPrograms name { } "install -D /usr/bin/true $out/bin/${name}";

  pkgs =
    builtins.mapAttrs fromDebian {
      bash = "bash";
      binutils = "binutils";
      coreutils = "coreutils";
      ethtool = "ethtool";
      findutils = "findutils";
      gnugrep = "grep";
      gnupg = "gpg gpg-agent gpgconf";
      gnused = "sed";
      iproute2 = "iproute2";
      jq = "jq";
      openssl = "openssl";
      systemd = "systemd udev";
      umoci = "umoci";
    }
    // lib.genAttrs [
      "busybox"
      "cargo-deny"
      "cargo-nextest"
      "curl"
      "deadnix"
      "dnsmasq"
      "elfutils"
      "etcd"
      "gawk"
      "gnum4"
      "kubectl"
      "kubernetes"
      "libpcap"
      "nixfmt"
      "openssh"
      "pkg-config"
      "procps"
      "qemu"
      "shellcheck"
      "socat"
      "tcpdump"
      "util-linux"
      "wireshark-cli"
      "zlib"
    ] placeholder
    // {
      inherit isBootable lib withAllPrograms;
      stdenv.hostPlatform = {
        inherit system;
        efiArch =
          {
            aarch64-linux = "aa64";
            x86_64-linux = "x64";
          }
          .${system};
      };
      python3.withPackages = _: placeholder "python3";
      zeek = placeholder "zeek" // {
        version = "8";
      };
      glibc.bin = fromDebian "glibc-bin" "libc-bin";
      llvmPackages.clang-unwrapped = placeholder "clang";
      rustPlatform.bindgenHook = placeholder "bindgen-hook";
      cacert =
        withAllPrograms "cacert" { }
          "install -D /etc/ssl/certs/ca-certificates.crt $out/etc/ssl/certs/ca-bundle.crt";
      linuxHeaders =
        withAllPrograms "linux-headers" { }
          "mkdir -p $out/include; cp -rL /usr/include/{linux,asm-generic,x86_64-linux-gnu/asm} $out/include";

      # A closure as in nixpkgs: it needs nothing outside its own path.
      suricata =
        if !isBootable then
          placeholder "suricata"
        else
          withAllPrograms "suricata" { } ''
            cp -r /programs/suricata $out
            mkdir $out/bin
            printf '%s\n' "#!$out/busybox sh" "exec $out/ld-linux-x86-64.so.2 --library-path $out $out/suricata \"\$@\"" >$out/bin/suricata
            chmod +x $out/bin/suricata
          '';

      k3s =
        withAllPrograms "k3s"
          {
            passthru.airgap-images = withAllPrograms "k3s-airgap-images.tar" { } (
              if isBootable then "cp /programs/pause.tar $out" else "touch $out"
            );
          }
          (
            ''
              install -D ${./k3s} $out/bin/k3s
              ln -s /programs/kubectl $out/bin/
            ''
            + lib.optionalString isBootable ''
              install -t $out/bin /programs/kubelet /usr/bin/{containerd,containerd-shim-runc-v2,ctr} /usr/sbin/runc /usr/lib/cni/{host-local,loopback,ptp}
            ''
          );

      runCommand =
        name: attributes:
        let
          stdenv = fromDebian "stdenv" "bash coreutils diffutils findutils grep gzip sed tar";
        in
        build name (
          attributes
          // {
            PATH = lib.makeBinPath (
              attributes.nativeBuildInputs or [ ]
              ++ [
                stdenv
                awk
              ]
            );
          }
        );
      writeText = name: text: withAllPrograms name { inherit text; } ''printf %s "$text" >$out'';
      writeShellScript =
        name: text:
        withAllPrograms name { inherit text; } ''printf '#!/bin/bash\n%s\n' "$text" >$out; chmod +x $out'';
      writeShellScriptBin =
        name: text:
        withAllPrograms name { } "install -D ${pkgs.writeShellScript name text} $out/bin/${name}";
      closureInfo =
        { rootPaths }:
        withAllPrograms "closure-info"
          {
            exportReferencesGraph = [
              "graph"
              (pkgs.writeText "roots" (toString rootPaths))
            ];
          }
          ''
            mkdir $out
            grep ^/ graph | grep -v -e '[.]drv$' -e -roots$ | sort -u >$out/store-paths
          '';
    };
  awk = withAllPrograms "awk" { } "install -D /usr/bin/mawk $out/bin/awk";
in
pkgs
