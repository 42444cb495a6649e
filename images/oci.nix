# Container images, packed by the same functions as those of `images/pack`. Each package is a directory with OCI archives and
# images.env; its `archives` are the same files as packages of their own, as k3s wants them, and its `packages` are their contents.
{
  analyzers,
  pkgs,
  trawl,
}:
let
  suricata = analyzers.suricata.package;

  # A file and no link to one: systemd-repart follows links, and would copy the archive into a disk image twice.
  archive =
    packages: fillRoot: image:
    pkgs.runCommand "trawl-${image}.tar"
      {
        inherit image;
        passthru = { inherit packages; };
        nativeBuildInputs = [
          pkgs.binutils
          pkgs.glibc.bin
          pkgs.jq
          pkgs.umoci
        ];
        CA_BUNDLE = "${pkgs.cacert}/etc/ssl/certs/ca-bundle.crt";
      }
      ''
        . ${./oci.sh}
        ${fillRoot}
        pack_image root localhost/trawl/$image 65532:65532 $PWD/image.tar /usr/bin/$program
        mv image.tar $out
      '';

  pack =
    name: packages: images: fillRoot:
    let
      archives = map (archive packages fillRoot) images;
    in
    pkgs.runCommand "oci-${name}"
      {
        nativeBuildInputs = [ pkgs.jq ];
        passthru = { inherit archives packages; };
      }
      ''
        . ${./oci.sh}
        mkdir $out
        for archive in ${toString archives}; do
          reference=$(archive_reference $archive)
          image=$(basename ''${reference%@*})
          cp $archive $out/$image.tar
          echo "''${image^^}_IMAGE=$reference" >>$out/images.env
        done
      '';

  # The first package is the analyzer, which needs its whole closure. One that refuses Trawl's configuration fails the build.
  analyzer =
    name: packages:
    pack name packages [ name ] ''
      program=${name}
      PATH=${pkgs.lib.makeBinPath packages}:$PATH ${trawl}/bin/trawl-sensor check-analyzer ${name} configuration
      make_root root
      # An optimised Nix store has hard links between equal files, which would change the digest.
      xargs cp -a --no-preserve=links --parents -t root <${
        pkgs.closureInfo { rootPaths = packages; }
      }/store-paths
      for package in ${toString packages}; do ln -sf $package/bin/* root/usr/bin/; done
    '';

  # nixpkgs does not give it the modules that it imports.
  suricata-update = pkgs.writeShellScriptBin "suricata-update" ''
    exec ${
      pkgs.python3.withPackages (modules: [ modules.pyyaml ])
    }/bin/python3 ${suricata}/bin/suricata-update "$@"
  '';
in
{
  # One image for each program, so that an installation has no code that it does not run.
  oci-trawl =
    pack "trawl"
      [ trawl ]
      [
        "captured"
        "gateway"
        "mirror"
        "operator"
        "reporter"
        "runner"
        "sensor"
        "worker"
      ]
      ''
        program=trawl-$image
        make_root root ${trawl}/bin/$program
      '';
  oci-search = pack "search" [ pkgs.victorialogs ] [ "search" ] ''
    if ! printf '%s\n' 1.50 ${pkgs.victorialogs.version} | sort --version-sort --check=quiet; then
      echo "Trawl needs VictoriaLogs 1.50 or newer, and nixpkgs has ${pkgs.victorialogs.version}"
      exit 1
    fi
    program=victoria-logs
    make_root root ${pkgs.victorialogs}/bin/$program
  '';
  oci-suricata = analyzer "suricata" [
    suricata
    suricata-update
  ];
  oci-zeek = analyzer "zeek" [ analyzers.zeek.package ];
}
