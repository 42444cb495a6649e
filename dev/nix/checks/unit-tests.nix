# Runs compiled unit tests with the variables and programs of the flake's check `nextest`.
{ pkgs, nextest }:
rec {
  selection = pkgs.writeText "selection" "${nextest.cargoNextestExtraArgs}\n";

  # Copies, because the packages of the stand-in are links to /usr/bin, which the sandbox of the tests does not have.
  programs =
    pkgs.runCommand "test-programs"
      { nativeBuildInputs = nextest.nativeBuildInputs ++ nextest.nativeCheckInputs or [ ]; }
      ''
        mkdir -p $out/bin
        find -L ''${PATH//:/ } -type f -exec cp --update=none -t $out/bin {} +
        # As in the bash of nixpkgs.
        ln -sf bash $out/bin/sh
      '';

  # What has to be built before, in the usual sandbox.
  inputs = pkgs.writeText "test-inputs" (toString ([ programs ] ++ builtins.attrValues nextest.env));

  run = derivation (
    nextest.env
    // {
      name = "unit-tests";
      system = builtins.currentSystem;
      builder = "${programs}/bin/bash";
      args = [ ./unit-tests.sh ];
      PATH = "${programs}/bin";
      # Nix does not know the tests, and would reuse an earlier result.
      started = builtins.currentTime;
    }
  );
}
