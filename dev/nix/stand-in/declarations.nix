# Declares the options of NixOS that dev/nix/options-used.json lists. One that is not set is empty or null.
lib:
let
  inherit (lib) types;
  inherit (builtins)
    attrNames
    elemAt
    head
    match
    ;
  anyOf = list: builtins.foldl' types.either (head list) (builtins.tail list);
  iniValue = anyOf [
    types.bool
    types.int
    types.str
  ];

  named = {
    "absolute path" = types.path;
    # One attribute of system.build refers to another.
    "attribute set of raw value" = types.lazyAttrsOf types.raw;
    "boolean" = types.bool;
    "INI value or list of them" = types.either iniValue (types.listOf iniValue);
    "INI value" = iniValue;
    "package" = types.package;
    "port" = types.ints.between 0 65535;
    "raw value" = types.raw;
    "signed integer" = types.int;
    "string" = types.str;
    "strings concatenated with newlines" = types.lines;
    "systemd option" = types.either iniValue (types.listOf iniValue);
    "unit name" =
      types.strMatching "[a-zA-Z0-9@%:_.-]+[.](service|socket|device|mount|automount|swap|target|path|timer|scope|slice)";
  };

  parse =
    description:
    let
      outer = match "(list of|attribute set of|one of) (.*)" description;
      inner = elemAt outer 1;
    in
    named.${description} or {
      "list of" = types.listOf (parse inner);
      "attribute set of" = types.attrsOf (parse inner);
      "one of" = types.enum (builtins.fromJSON "[${inner}]");
    }
    .${head outer};

  leaf =
    description:
    if match "list of .*" description != null then
      lib.mkOption {
        type = parse description;
        default = [ ];
      }
    else if match "attribute set of .*" description != null then
      lib.mkOption {
        type = parse description;
        default = { };
      }
    else
      lib.mkOption {
        type = types.nullOr (parse description);
        default = null;
      };

  # `rows` have the rest of a name as a list, in which `<name>` stands for any attribute and `*` for any item of a list.
  declare =
    rows:
    let
      children = builtins.mapAttrs (
        _: group: declare (map (row: row // { name = builtins.tail row.name; }) group)
      ) (builtins.groupBy (row: head row.name) rows);
      submodule = key: types.submodule { options = children.${key}; };
    in
    if (head rows).name == [ ] then
      leaf (head rows).description
    else if attrNames children == [ "<name>" ] then
      lib.mkOption {
        type = types.attrsOf (submodule "<name>");
        default = { };
      }
    else if attrNames children == [ "*" ] then
      lib.mkOption {
        type = types.listOf (submodule "*");
        default = [ ];
      }
    else
      children;

  row = name: description: {
    inherit description;
    name = builtins.filter builtins.isString (builtins.split "[.]" name);
  };
in
{
  options = declare (lib.mapAttrsToList row (lib.importJSON ../options-used.json));
}
