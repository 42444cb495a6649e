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
  # Only booted systems run it.
  fromPrograms =
    name: path:
    if isBootable then
      withAllPrograms name { } "install -D /programs/${path} $out/bin/${name}"
    else
      placeholder name;

  oldestSupported =
    name:
    (builtins.head (lib.importJSON ../../../images/analyzer-series.json).analyzers.${name}).minimum;

  # Shell commands that write $out/bin/NAME, which runs this program of Suricata's root with the libraries of that root.
  launcher = root: name: ''
    mkdir -p $out/bin
    libraries=${root}/usr/lib/x86_64-linux-gnu
    printf '%s\n' "#!${root}/busybox sh" \
      "MAGIC=${root}/usr/lib/file/magic PYTHONHOME=${root}/usr exec $libraries/ld-linux-x86-64.so.2 --library-path $libraries ${root}/usr/bin/${name} \"\$@\"" >$out/bin/${name}
    chmod +x $out/bin/${name}
  '';

  pkgs =
    builtins.mapAttrs fromDebian {
      bash = "bash";
      binutils = "binutils";
      coreutils = "coreutils";
      diffutils = "diffutils";
      dosfstools = "dosfstools";
      e2fsprogs = "e2fsprogs";
      ethtool = "ethtool";
      findutils = "findutils";
      gnugrep = "grep";
      gnupg = "gpg gpg-agent gpgconf";
      gnused = "sed";
      gnutar = "tar";
      iproute2 = "iproute2";
      jq = "jq";
      mtools = "mtools";
      openssh = "openssh-client";
      openssl = "openssl";
      sqlite = "sqlite3";
      systemd = "systemd systemd-repart udev";
      umoci = "umoci";
      util-linux = "fdisk mount util-linux";
    }
    // lib.genAttrs [
      "cargo-deny"
      "cargo-nextest"
      "curl"
      "deadnix"
      "dnsmasq"
      "elfutils"
      "etcd"
      "gawk"
      "gnum4"
      "kubernetes"
      "libpcap"
      "nixfmt"
      "pkg-config"
      "procps"
      "shellcheck"
      "socat"
      "tcpdump"
      "wireshark-cli"
      "sbsigntool"
      "zlib"
    ] placeholder
    // builtins.mapAttrs fromPrograms {
      busybox = "suricata/busybox";
      kubectl = "kubectl";
      versitygw = "versitygw";
    }
    // {
      inherit isBootable lib withAllPrograms;
      rustc.version = "1";
      stdenv.hostPlatform = {
        inherit system;
        efiArch =
          {
            aarch64-linux = "aa64";
            x86_64-linux = "x64";
          }
          .${system};
      };
      linux-firmware = withAllPrograms "linux-firmware" { version = "1"; } ''
        mkdir -p $out/lib/firmware
        cd $out/lib/firmware
        for path in advansys amdgpu bnx2 bnx2x cxgb4 intel/{ice,iwlwifi} isci qed qla2xxx qlogic rtl_nic tigon; do
          install -D /dev/null $path/blob
        done
        touch ct2fw-3.2.5.1.bin
        ln -s blob intel/ice/ice.pkg
        ln -s qla2xxx/blob ql2500_fw.bin
      '';
      zeek = placeholder "zeek" // {
        version = oldestSupported "Zeek";
      };
      # It brings a Python into its image, which an emulated machine would take long to import.
      zeek-stand-in = withAllPrograms "zeek-stand-in" { passthru = { inherit (pkgs.zeek) version; }; } ''
        install -D -t $out/lib /usr/lib/x86_64-linux-gnu/libffi.so.8
        sed "s|--library-path |&$out/lib:|; s|/usr/bin/python3|& ${../../analyzers/zeek-stand-in}|" \
          ${pkgs.python3.withPackages (_: [ ])}/bin/python3 | install -D /dev/stdin $out/bin/zeek
      '';
      python3.withPackages =
        _:
        if isBootable then
          withAllPrograms "python3" { } (launcher pkgs.suricata "python3")
        else
          placeholder "python3";
      iptables = withAllPrograms "iptables" { } ''
        mkdir -p $out/bin
        for name in ip{,6}tables{,-restore,-save}; do ln -s /usr/sbin/xtables-nft-multi $out/bin/$name; done
      '';
      # dev/tests/same-hash.sh brings an older systemd-repart.
      buildPackages = pkgs // {
        systemd = withAllPrograms "systemd" { } "install -D ${./systemd-repart} $out/bin/systemd-repart";
      };
      # The scripts of tests run it outside the sandbox.
      qemu = withAllPrograms "qemu" { } "mkdir -p $out/bin; ln -s /usr/bin/qemu-img $out/bin/";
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
          placeholder "suricata" // { version = oldestSupported "Suricata"; }
        else
          withAllPrograms "suricata" { passthru.version = oldestSupported "Suricata"; } ''
            cp -r /programs/suricata $out
            chmod -R u+w $out
            ${launcher "$out" "suricata"}
            cp $out/usr/bin/suricata-update $out/bin/
            # Where suricata-update finds Suricata's own event rules.
            sed -i "s|/etc/suricata/rules|$out/usr/share/suricata/rules|" $out/usr/lib/python3/dist-packages/suricata/update/config.py
          '';

      victorialogs = withAllPrograms "victorialogs" { passthru.version = "1.52.0"; } ''
        install -D ${
          if isBootable then "/programs/victoria-logs" else "/usr/bin/true"
        } $out/bin/victoria-logs
      '';

      k3s =
        if isBootable then
          withAllPrograms "k3s"
            {
              passthru.airgap-images = withAllPrograms "k3s-airgap-images.tar" { } "cp /programs/pause.tar $out";
              passthru.coredns = withAllPrograms "k3s-coredns.tar" { } "cp /programs/coredns.tar $out";
            }
            ''
              install -D ${./k3s-launcher} $out/bin/k3s
              for name in crictl ctr kubectl; do ln -s k3s $out/bin/$name; done
              install -D ${./flannel} $out/libexec/flannel
              install -t $out/libexec /programs/k3s /usr/bin/containerd-shim-runc-v2 /usr/sbin/runc /usr/lib/cni/{bandwidth,bridge,host-local,loopback,portmap}
              ln -s k3s $out/libexec/containerd
              cp -r /programs/k3s-manifests $out/manifests
            ''
        else
          withAllPrograms "k3s" {
            passthru.airgap-images = withAllPrograms "k3s-airgap-images.tar" { } "touch $out";
          } "install -D /usr/bin/true $out/bin/k3s; ln -s /programs/kubectl $out/bin/";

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
      # Only the image of Suricata has such a script, and it has no /bin/bash.
      writeShellScriptBin =
        name: text:
        withAllPrograms name { inherit text; } ''
          printf '#!${pkgs.suricata}/busybox sh\n%s\n' "$text" | install -D /dev/stdin $out/bin/${name}
        '';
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
