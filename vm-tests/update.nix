{ self, machines }:
{
  nodes.sensor = { lib, ... }: {
    imports = [
      self.nixosModules.sensor
      (machines.managed 2 { name = "sensor"; })
      ./versions.nix
    ];
    virtualisation = {
      directBoot.enable = false;
      fileSystems = lib.mkForce { };
      memorySize = 2048;
      mountHostNixStore = false;
      useEFIBoot = true;
    };
    services.trawl.firstBoot.file = lib.mkForce "/etc/trawl/trawl.json";
  };
  nodes.device = { pkgs, ... }: {
    imports = [ machines.device ];
    systemd.services.trawl-test-updates = {
      wantedBy = [ "multi-user.target" ];
      serviceConfig.ExecStart = "${pkgs.busybox}/bin/busybox httpd -f -h /tmp";
    };
  };
  testScript =
    { nodes, ... }:
    let
      inherit (nodes.sensor) system;
    in
    ''
      ${machines.startDeviceAndFlash nodes.sensor}
      sensor.start()
      sensor.succeed("trawl-testbed scenario booted --version 1")
      device.succeed("ln -sfn ${system.build.published.good} /tmp/updates")
      sensor.succeed("trawl-testbed scenario update --to 2", timeout=3000)
      sensor.shutdown()
      sensor.start()
      sensor.succeed("trawl-testbed scenario booted --version 2")

      device.succeed("ln -sfn ${system.build.published.broken} /tmp/updates")
      sensor.succeed("systemctl start --no-block trawl-update")
      for _ in range(3):
          sensor.wait_for_shutdown()
          sensor.start()
      sensor.succeed("trawl-testbed scenario booted --version 2 --rolled-back 3")
    '';
}
