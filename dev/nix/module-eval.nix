# Good configurations of the modules evaluate to a system, and each bad one is refused for its own reason.
{
  self,
  pkgs,
  nixosSystem,
}:
let
  inherit (pkgs) lib;
  evaluate = modules: (nixosSystem { modules = modules ++ [ { nixpkgs.pkgs = pkgs; } ]; }).config;
  image = trawl: [
    self.nixosModules.sensor
    { services = { inherit trawl; }; }
  ];
  plain = part: trawl: [
    self.nixosModules.default
    self.nixosModules.${part}
    {
      services = { inherit trawl; };
      boot.loader.grub.enable = false;
      fileSystems."/" = {
        device = "/dev/vda";
        fsType = "ext4";
        options = [ "noatime" ];
      };
      system.stateVersion = "26.05";
    }
  ];
  update = {
    enable = true;
    url = "https://updates.example/";
    keyring = pkgs.writeText "keyring" "";
  };

  good = {
    join = image { };
    embedded = image {
      cluster = {
        mode = "embedded";
        configuration.retention.ceiling = "7d";
        manifests.tap = ../../deploy/samples/networktap-mirror.yaml;
      };
    };
    tuned = image {
      inherit update;
      captured = {
        cpus = [
          2
          3
        ];
        irqCpus = [ 0 ];
        archive.keyFile = "/run/secrets/trawl-archive";
        historySeconds = 30;
        hugePages = 288;
        queues = 2;
        mtu = 9216;
      };
    };
    captured = plain "captured" { };
    cluster = plain "cluster" { };
    firstBoot = plain "firstBoot" { };
    testbed = plain "testbed" { testbed.trafficInterface = "eth1"; };
  };

  # By words of the assertion that must fail.
  refused = {
    "at least 4224" = image { captured.historyMiB = 4096; };
    "a CPU twice" = image {
      captured.cpus = [
        1
        1
      ];
    };
    "set networking.useNetworkd" = plain "captured" { captured.mirrorInterfaces = [ "eth1" ]; };
    "cluster needs captured" = plain "cluster" { captured.enable = false; };
    "cluster needs firstBoot" = plain "cluster" { firstBoot.enable = false; };
    "applies nothing" = image { cluster.configuration.namespace = "other"; };
    "k3s ignores others" = image { cluster.images = [ pkgs.jq ]; };
    "needs update.url" = image { update.enable = true; };
    "only in the image" = plain "default" { inherit update; };
    "must begin with a digit" = image { } ++ [ { system.image.version = "1+2"; } ];
  };

  wrongTypes = {
    interface = image { captured.mirrorInterfaces = [ "eth0 eth1" ]; };
    history = image { captured.historyMiB = "256Mi"; };
    diskHistory = image { captured.diskHistory.size = "all"; };
    archive = image { captured.archive.size = "all"; };
    mtu = image { captured.mtu = 100; };
    mode = image { cluster.mode = "server"; };
    url = image {
      update = update // {
        url = "ftp://updates.example/";
      };
    };
    schedule = image {
      update = update // {
        schedule = "banana";
      };
    };
    tries = image {
      update = update // {
        tries = 0;
      };
    };
    misspelt = image { captured.history = 256; };
  };

  isRefused =
    words: modules:
    builtins.any (
      check: !check.assertion && builtins.match ".*${words}.*" check.message != null
    ) (evaluate modules).assertions;
  toplevel =
    modules: builtins.unsafeDiscardStringContext (evaluate modules).system.build.toplevel.drvPath;
  accepted =
    isBad: cases: builtins.filter (name: !isBad name cases.${name}) (builtins.attrNames cases);
  missed =
    accepted isRefused refused
    ++ accepted (_: modules: !(builtins.tryEval (toplevel modules)).success) wrongTypes;
in
if missed != [ ] then
  throw "these configurations are not refused: ${lib.concatStringsSep ", " missed}"
else
  pkgs.writeText "module-eval" (builtins.toJSON (lib.mapAttrs (_: toplevel) good))
  // {
    configurations = lib.mapAttrs (_: evaluate) good;
  }
