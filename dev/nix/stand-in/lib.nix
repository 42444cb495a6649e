# The functions of nixpkgs' library that we use, with the same meaning.
let
  inherit (builtins)
    attrNames
    elem
    foldl'
    listToAttrs
    readFile
    ;
  characters =
    text: builtins.genList (index: builtins.substring index 1 text) (builtins.stringLength text);

  lib = import ./module-system.nix lib // rec {
    inherit (builtins) concatStringsSep mapAttrs;
    types = import ./types.nix lib;

    concatMapStringsSep =
      separator: f: list:
      concatStringsSep separator (map f list);
    escapeShellArg = text: "'${builtins.replaceStrings [ "'" ] [ "'\\''" ] text}'";
    genAttrs = names: f: listToAttrs (map (name: nameValuePair name (f name)) names);
    importJSON = file: builtins.fromJSON (readFile file);
    importTOML = file: fromTOML (readFile file);
    makeBinPath = concatMapStringsSep ":" (package: "${package}/bin");
    mapAttrs' = f: set: listToAttrs (mapAttrsToList f set);
    mapAttrsToList = f: set: map (name: f name set.${name}) (attrNames set);
    nameValuePair = name: value: { inherit name value; };
    optional = condition: item: if condition then [ item ] else [ ];
    optionals = condition: list: if condition then list else [ ];
    optionalAttrs = condition: set: if condition then set else { };
    optionalString = condition: text: if condition then text else "";
    toList = value: if builtins.isList value then value else [ value ];
    toUpper = builtins.replaceStrings (characters "abcdefghijklmnopqrstuvwxyz") (
      characters "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
    );
    unique = foldl' (seen: item: seen ++ optional (!elem item seen) item) [ ];
    warnIf = condition: message: if condition then builtins.trace message else value: value;

    trivial.release =
      builtins.substring 6 5
        (importJSON ../../../flake.lock).nodes.nixpkgs.original.ref;
    licenses.asl20 = { };
    platforms.linux = [ ];
    # A source is the list of its paths.
    fileset = {
      unions = paths: paths;
      toSource =
        { root, fileset }:
        map (
          path:
          assert builtins.pathExists path;
          builtins.replaceStrings [ "${toString root}/" ] [ "" ] (toString path)
        ) fileset;
    };
  };
in
lib
