# Builds only what a tap runs of Zeek, with the libraries of its submodules. The recipe of nixpkgs pins those libraries and its
# patches to one version, so it cannot build another.
pkgs: version: source:
pkgs.stdenv.mkDerivation {
  pname = "zeek";
  inherit version;
  # The hash of the commit also covers the submodules.
  src = builtins.fetchGit (source // { submodules = true; });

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

  # Outside a Git repository, Zeek takes its version from repo-info.json.
  postPatch = ''
    echo '${builtins.toJSON { inherit version; }}' >repo-info.json
    patchShebangs --build .
  '';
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
