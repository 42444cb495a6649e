# docs/reference/nixos-options.md. It fails for an option without a description or an example.
lib:
let
  inherit (import ../../../nixos-modules/options.nix { inherit lib; }) options;

  code =
    value:
    if value ? _type then
      value.text
    else if builtins.isList value then
      toString ([ "[" ] ++ map code value ++ [ "]" ])
    else if builtins.isAttrs value then
      toString ([ "{" ] ++ lib.mapAttrsToList (name: item: "${name} = ${code item};") value ++ [ "}" ])
    else
      builtins.toJSON value;
  cell = text: "`${builtins.replaceStrings [ "|" ] [ "\\|" ] text}`";

  row =
    name: option:
    "| ${cell name} | ${option.description} | ${cell option.type.description} | ${
      if option ? defaultText then option.defaultText.text else cell (code option.default)
    } | ${cell (code option.example)} |\n";
  rows =
    prefix: group:
    lib.concatStringsSep "" (
      lib.mapAttrsToList (
        name: child: if child ? _type then row (prefix + name) child else rows "${prefix}${name}." child
      ) group
    );
in
''
  # Options of the NixOS modules

  <!-- Made by `dev/nix-check --write` from nixos-modules/options.nix. -->

  All are below `services.trawl`. For the [image](../../images/README.md), set them in `images/site.nix`. On a NixOS machine of your own, import
  `nixosModules.default` of the flake, or a module that also enables its part: `captured`, `cluster`, `firstBoot`, `testbed`. `nixosModules.sensor` is the whole image.

  | option | meaning | type | default | example |
  |---|---|---|---|---|
''
+ rows "" options.services.trawl
