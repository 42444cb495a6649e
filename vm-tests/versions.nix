# Makes an image version 1, and publishes a good version 2, which reboots by itself, and a version 3 whose captured cannot start.
{
  extendModules,
  lib,
  pkgs,
  ...
}:
let
  keys = pkgs.runCommand "test-keys" { nativeBuildInputs = [ pkgs.gnupg ]; } ''
    export GNUPGHOME=$(mktemp -d)
    gpg --batch --passphrase "" --quick-generate-key "Trawl test" ed25519 sign never
    mkdir $out
    gpg --export >$out/public.pgp
    gpg --export-secret-keys >$out/secret.pgp
  '';

  publish =
    version: module:
    let
      next = extendModules {
        modules = [
          module
          { system.image.version = lib.mkForce version; }
        ];
      };
    in
    pkgs.runCommand "published-${version}" { nativeBuildInputs = [ pkgs.gnupg ]; } ''
      export GNUPGHOME=$(mktemp -d)
      gpg --batch --import ${keys}/secret.pgp
      bash ${../images/publish} $out ${next.config.system.build.update}
    '';
in
{
  system.image.version = "1";
  services.trawl = {
    cluster.enable = false;
    update = {
      enable = true;
      url = "http://192.0.2.1/updates/";
      keyring = "${keys}/public.pgp";
      reboot = false;
      tries = 2;
    };
  };
  # The tests start the updates.
  systemd.timers.trawl-update.wantedBy = lib.mkForce [ ];

  system.build.published = {
    good = publish "2" { services.trawl.update.reboot = lib.mkForce true; };
    broken = publish "3" {
      # Long enough for an emulated machine to print its status.
      services.trawl.update.verifySeconds = 60;
      systemd.services.trawl-captured.serviceConfig.ExecStart = lib.mkForce "${pkgs.coreutils}/bin/false";
    };
  };
}
