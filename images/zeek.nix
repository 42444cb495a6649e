# Builds only what a tap runs of Zeek, with the libraries that its source archive bundles. The recipe of nixpkgs pins those
# libraries and its patches to one version, so it cannot build another.
pkgs:
{ version, src }:
pkgs.stdenv.mkDerivation {
  pname = "zeek";
  inherit version src;

  nativeBuildInputs = [
    pkgs.bison
    pkgs.cmake
    pkgs.flex
    pkgs.python3
  ];
  buildInputs = [
    pkgs.libpcap
    pkgs.openssl
    pkgs.zlib
  ];

  postPatch = "patchShebangs --build .";
  # Zeek's own script calls CMake, and refuses the flag --disable-static that stdenv would add.
  dontUseCmakeConfigure = true;
  dontDisableStatic = true;
  configureFlags = [
    "--build-type=Release"
  ]
  ++ map (part: "--disable-${part}") [
    "broker-tests"
    "btest"
    "btest-pcaps"
    "cluster-backend-zeromq"
    "cpp-tests"
    "javascript"
    "python"
    "zeek-client"
    "zeekctl"
    "zkg"
  ];
  enableParallelBuilding = true;

  meta.license = pkgs.lib.licenses.bsd3;
}
