# `dev/demo` with the programs of the flake, and without apt.
{ pkgs, trawl }:
let
  checkout = pkgs.runCommand "trawl-demo-files" { } ''
    mkdir -p $out/deploy
    cp -r ${../.} $out/dev
    cp -r ${../../deploy/samples} $out/deploy/samples
  '';
  # busybox comes last, because it has programs of the same names as the others.
  tools = [
    pkgs.bash
    pkgs.coreutils
    pkgs.curl
    pkgs.diffutils
    pkgs.dnsmasq
    pkgs.ethtool
    pkgs.findutils
    pkgs.gawk
    pkgs.gnugrep
    pkgs.gnused
    pkgs.gnutar
    pkgs.iproute2
    pkgs.jq
    pkgs.procps
    pkgs.socat
    pkgs.suricata
    pkgs.tcpdump
    pkgs.util-linux
    pkgs.busybox
  ];
in
pkgs.writeShellScript "trawl-demo" ''
  export PATH=${pkgs.lib.makeBinPath tools} TRAWL_PACKAGES=provided
  case "''${1:-}" in
    -h | --help) ;;
    cluster | embedded)
      echo "demo: '$1' needs a checkout of Trawl; run 'dev/demo $1' there" >&2
      exit 2 ;;
    *)
      # dev/demo would advise running itself, without these programs.
      [ "$EUID" = 0 ] || { echo "demo: must run as root, because it makes network namespaces (try 'sudo $0')" >&2; exit 1; } ;;
  esac
  exec bash ${checkout}/dev/demo --binaries ${trawl}/bin "$@"
''
