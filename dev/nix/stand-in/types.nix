# Types of options, described in the words of NixOS.
lib:
let
  inherit (builtins)
    all
    head
    isAttrs
    isBool
    isInt
    isList
    isString
    ;

  scalar = description: check: {
    inherit check description;
    merge =
      path: values:
      if all (value: value == head values) (builtins.tail values) then
        head values
      else
        throw "The option `${lib.concatStringsSep "." path}' has conflicting definition values.";
  };
in
rec {
  bool = scalar "boolean" isBool;
  int = scalar "signed integer" isInt;
  str = scalar "string" isString;
  raw = scalar "raw value" (_: true);
  anything = scalar "anything" (_: true);
  package = scalar "package" (value: value.type or null == "derivation");
  path = scalar "absolute path" (
    value:
    package.check value
    || builtins.isPath value
    || isString value && builtins.substring 0 1 value == "/"
  );
  enum =
    values:
    scalar "one of ${lib.concatMapStringsSep ", " builtins.toJSON values}" (
      value: builtins.elem value values
    );
  strMatching =
    pattern:
    scalar "string matching the pattern ${pattern}" (
      value: isString value && builtins.match pattern value != null
    );
  ints.between =
    low: high:
    scalar "integer between ${toString low} and ${toString high} (both inclusive)" (
      value: isInt value && low <= value && value <= high
    );
  lines = str // {
    merge = _: lib.concatStringsSep "\n";
  };

  either = a: b: {
    description = "${a.description} or ${b.description}";
    check = value: a.check value || b.check value;
    merge = path: values: (if all a.check values then a else b).merge path values;
  };
  nullOr = either (scalar "null" isNull);
  listOf = type: {
    description = "list of ${type.description}";
    check = isList;
    merge = path: builtins.concatMap (map (item: lib.mergeDefinitions path type [ item ]));
  };
  attrsOf = type: {
    description = "attribute set of ${type.description}";
    check = isAttrs;
    merge = path: builtins.zipAttrsWith (name: lib.mergeDefinitions (path ++ [ name ]) type);
  };
  lazyAttrsOf = attrsOf;
  submodule = { options }: {
    description = "submodule";
    check = isAttrs;
    merge = path: lib.evalSubmodule path options;
  };
}
