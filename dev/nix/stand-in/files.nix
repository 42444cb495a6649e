# Configuration files of systemd, as NixOS writes them.
{ lib, pkgs }:
let
  inherit (builtins) concatLists concatMap;
  value = v: if builtins.isBool v then builtins.toJSON v else toString v;
  words = list: lib.optional (list != [ ]) (toString list);
  link = target: { inherit target; };
in
rec {
  inherit link;

  # A list repeats its key.
  ini =
    sections:
    let
      lines = key: values: map (v: "${key}=${value v}\n") (lib.toList values);
      section = name: keys: [ "[${name}]\n" ] ++ concatLists (lib.mapAttrsToList lines keys);
    in
    lib.concatStringsSep "" (concatLists (lib.mapAttrsToList section sections));

  # A directory from texts and links, by their paths.
  tree =
    name: files:
    let
      write =
        path: file:
        let
          quoted = "$out/${lib.escapeShellArg path}";
        in
        "mkdir -p $(dirname ${quoted})\n"
        + (
          if builtins.isString file then
            "printf %s ${lib.escapeShellArg file} >${quoted}\n"
          else
            "ln -s ${file.target} ${quoted}\n"
        );
    in
    pkgs.withAllPrograms name { } (
      "mkdir $out\n" + lib.concatStringsSep "" (lib.mapAttrsToList write files)
    );

  # The files of units of one kind, below /etc. Units of other packages get a drop-in.
  units =
    kind: sections: all:
    let
      files =
        name: unit:
        let
          file = "${name}.${kind}";
          isOurs = builtins.match "trawl-.*|firewall|k3s|sshd|sshd-keygen" name != null;
          text = ini (
            sections name unit
            // {
              Unit = unit.unitConfig or { } // {
                Description = lib.optional (unit.description != null) unit.description;
                After = words unit.after or [ ];
                Before = words unit.before or [ ];
                OnSuccess = words unit.onSuccess or [ ];
                Requires = words unit.requires or [ ];
                Wants = words unit.wants or [ ];
              };
            }
          );
          dependency =
            directory:
            map (by: lib.nameValuePair "systemd/system/${by}.${directory}/${file}" (link "../${file}"));
        in
        [
          (lib.nameValuePair "systemd/system/${file}${lib.optionalString (!isOurs) ".d/overrides.conf"}" text)
        ]
        ++ dependency "wants" unit.wantedBy
        ++ dependency "requires" unit.requiredBy or [ ];
    in
    builtins.listToAttrs (concatMap (name: files name all.${name}) (builtins.attrNames all));
}
