# As much of the module system of NixOS as our modules need: imports, conditions, priorities, types and unknown options.
lib:
let
  inherit (builtins)
    attrNames
    catAttrs
    concatLists
    concatMap
    filter
    isAttrs
    isFunction
    mapAttrs
    ;
  isOption = declaration: declaration._type or null == "option";
  show = lib.concatStringsSep ".";

  # The definitions of a group of options as sets. Conditions and priorities move to their attributes, unevaluated.
  pushDown =
    definition:
    if !definition ? _type then
      [ definition ]
    else if definition._type == "merge" then
      concatMap pushDown definition.contents
    else
      map (mapAttrs (_: content: definition // { inherit content; })) (pushDown definition.content);

  # The values whose conditions hold, each with its priority. A value that is overridden stays unevaluated.
  discharge =
    definition:
    {
      merge = concatMap discharge definition.contents;
      "if" = if definition.condition then discharge definition.content else [ ];
      override = [
        {
          inherit (definition) priority;
          value = definition.content;
        }
      ];
    }
    .${definition._type or ""} or [
      {
        priority = 100;
        value = definition;
      }
    ];

  unknownOptions =
    path: declarations: definitions:
    let
      sets = concatMap pushDown definitions;
    in
    concatMap (
      name:
      if !declarations ? ${name} then
        [ (show (path ++ [ name ])) ]
      else if isOption declarations.${name} then
        [ ]
      else
        unknownOptions (path ++ [ name ]) declarations.${name} (catAttrs name sets)
    ) (lib.unique (concatMap attrNames sets));

  evaluate =
    path: declaration: definitions:
    if isOption declaration then
      lib.mergeDefinitions path declaration.type (
        definitions ++ lib.optional (declaration ? default) (lib.mkOverride 1500 declaration.default)
      )
    else
      let
        sets = concatMap pushDown definitions;
      in
      mapAttrs (name: child: evaluate (path ++ [ name ]) child (catAttrs name sets)) declaration;

  checked =
    path: declarations: definitions: config:
    let
      unknown = unknownOptions path declarations definitions;
    in
    if unknown == [ ] then
      config
    else
      throw "The option `${builtins.head unknown}' does not exist, or is missing in dev/nix/options-used.json.";

  mergeDeclarations = builtins.zipAttrsWith (
    _: all: if builtins.length all == 1 then builtins.head all else mergeDeclarations all
  );
in
rec {
  mkIf = condition: content: {
    _type = "if";
    inherit condition content;
  };
  mkMerge = contents: {
    _type = "merge";
    inherit contents;
  };
  mkOverride = priority: content: {
    _type = "override";
    inherit priority content;
  };
  mkDefault = mkOverride 1000;
  mkForce = mkOverride 50;
  mkOption = option: option // { _type = "option"; };
  mkEnableOption =
    what:
    mkOption {
      type = lib.types.bool;
      default = false;
      example = true;
      description = "Whether to enable ${what}.";
    };
  literalExpression = text: {
    _type = "literalExpression";
    inherit text;
  };

  mergeDefinitions =
    path: type: definitions:
    let
      all = concatMap discharge definitions;
      best = builtins.head (builtins.sort builtins.lessThan (catAttrs "priority" all));
      values = catAttrs "value" (filter (found: found.priority == best) all);
    in
    if all == [ ] then
      throw "The option `${show path}' was accessed but has no value defined."
    else if builtins.all type.check values then
      type.merge path values
    else
      throw "A definition for option `${show path}' is not of type `${type.description}'.";

  evalSubmodule =
    path: declarations: definitions:
    checked path declarations definitions (evaluate path declarations definitions);

  evalModules =
    { modules, specialArgs }:
    let
      extendModules =
        more:
        evalModules {
          inherit specialArgs;
          modules = modules ++ more.modules;
        };
      arguments = specialArgs // {
        inherit
          config
          extendModules
          lib
          options
          ;
        inherit (config.nixpkgs) pkgs;
      };
      load =
        key: module:
        if isFunction module then
          load key (module arguments)
        else if isAttrs module then
          { inherit key; } // module
        else
          load (toString module) (import module);
      loadAll =
        parent: list:
        builtins.genList (index: load "${parent}:${toString index}" (builtins.elemAt list index)) (
          builtins.length list
        );
      loaded = builtins.genericClosure {
        startSet = loadAll "" modules;
        operator = module: loadAll module.key module.imports or [ ];
      };
      options = mergeDeclarations (catAttrs "options" loaded);
      definitions = concatLists (
        map (
          module:
          let
            rest = removeAttrs module [
              "config"
              "imports"
              "key"
              "options"
            ];
          in
          assert module ? config || module ? options -> rest == { };
          [ module.config or rest ]
        ) loaded
      );
      config = evaluate [ ] options definitions;
    in
    {
      inherit extendModules options;
      config = checked [ ] options definitions config;
    };
}
