# A good version is installed, and a broken one is rolled back.
{
  machines,
  pkgs,
  testbed,
}:
{
  nodes.sensor.imports = [
    machines.sensor
    ./versions.nix
  ];
  nodes.device = {
    imports = [ machines.device ];
    networking.firewall.allowedTCPPorts = [ 80 ];
    systemd.services.trawl-test-updates = {
      wantedBy = [ "multi-user.target" ];
      serviceConfig.ExecStart = "${pkgs.busybox}/bin/busybox httpd -f -h /tmp";
    };
  };
  script =
    nodes:
    let
      inherit (nodes.sensor.system.build) published;
    in
    ''
      device.wait_for_unit("trawl-test-updates.service")
      flash_and_start({})
      sensor.succeed("${testbed} scenario booted --version 1", "echo kept >/var/lib/test")
      key = sensor.wait_until_succeeds("sha256sum /run/trawl-key/archive.key")

      with subtest("a good version is installed"):
          device.succeed("ln -sfn ${published.good} /tmp/updates")
          sensor.succeed("${testbed} scenario update --to 2")
          sensor.shutdown()
          sensor.succeed("${testbed} scenario booted --version 2")
          sensor.succeed("trawl-appliance roll-back --from 1; ls /boot/EFI/Linux/*_1+0-1.efi")

      with subtest("a broken version uses up its two tries"):
          device.succeed("ln -sfn ${published.broken} /tmp/updates")
          sensor.succeed("systemctl start --no-block trawl-update")
          for _ in range(2):
              sensor.wait_for_shutdown()
              sensor.start()
              wait_for_console("trawl-sensor 3, on trial", "unavailable")
          sensor.wait_for_shutdown()
          sensor.succeed("${testbed} scenario booted --version 2 --rolled-back 3", "grep -x kept /var/lib/test")
          assert sensor.wait_until_succeeds("sha256sum /run/trawl-key/archive.key") == key
          assert "no version that has passed" in sensor.fail("trawl-appliance roll-back 2>&1")
    '';
}
