# A good version is installed, and a broken one is rolled back. The encrypted stores of packets open after both.
{
  machines,
  pkgs,
  program,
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
      testbed = program "trawl-testbed";
    in
    ''
      STANDALONE = "${program "trawl-standalone"}"
      STORES = "/var/lib/trawl/archive /var/lib/trawl/history"
      POLICY = ${builtins.toJSON (builtins.readFile ../dev/analyzers/policy.yaml)}

      def store_flows(version: int) -> None:
          """A harmless datagram for the histories, and one with an alert for the archive. No cluster runs here."""
          sensor.succeed(
              f"echo {shlex.quote(POLICY)} >/run/policy.yaml; touch /run/eve.json",
              f"systemd-run --unit watch sh -c '{STANDALONE} -f /run/policy.yaml -i enp0s21 --mirror --eve /run/eve.json -o /var/lib/captures'",
          )
          sensor.wait_until_succeeds("journalctl -b -u watch | grep 'watching '")
          device.succeed(
              f"echo harmless-in-{version} >/dev/udp/10.9.0.2/7777",
              f"echo alert-in-{version} | ${pkgs.socat}/bin/socat -u - UDP-SENDTO:10.9.0.2:6666,sourceport=4000{version}",
          )
          alert = {
              "timestamp": sensor.succeed("date +%FT%T.%6N%z").strip(), "event_type": "alert", "proto": "UDP",
              "src_ip": "10.9.0.1", "src_port": 40000 + version, "dest_ip": "10.9.0.2", "dest_port": 6666,
              "alert": {"signature_id": version, "severity": 1},
          }
          sensor.succeed(f"echo {shlex.quote(json.dumps(alert))} >>/run/eve.json")
          sensor.wait_until_succeeds(f"{STANDALONE} export -o /var/lib/captures --since 1d --list | grep :4000{version}")
          sensor.succeed("systemctl stop watch")

      def check_stores(*versions: int) -> None:
          """The daemon has started since these versions stored their flows, so its memory has none of them."""
          sensor.wait_until_succeeds("trawl-captured status")
          for selection, mark in ("", "alert"), ("--filter 'udp port 7777'", "harmless"):
              # A period with reboots has gaps, for which the exit code is 4.
              export = f"{STANDALONE} export -o /var/lib/captures --since 1d {selection} --to /run/{mark}"
              print(sensor.succeed(f"{export} 2>&1 || [ $? = 4 ]"))
              for version in versions:
                  sensor.succeed(f"grep -aF {mark}-in-{version} /run/{mark}/*.pcapng >/dev/null")
          status, plain = sensor.execute(f"grep -rlaE '(alert|harmless)-in-' {STORES}")
          assert status == 1, f"not encrypted: {plain}"

      device.wait_for_unit("trawl-test-updates.service")
      configure_cable_interface()
      flash_and_start({})
      sensor.succeed("${testbed} scenario booted --version 1", "echo kept >/var/lib/test")
      key = sensor.wait_until_succeeds("sha256sum /run/trawl-key/archive.key")
      store_flows(1)

      with subtest("a good version is installed"):
          device.succeed("ln -sfn ${published.good} /tmp/updates")
          sensor.succeed("${testbed} scenario update --to 2")
          sensor.shutdown()
          sensor.succeed("${testbed} scenario booted --version 2")
          sensor.succeed("trawl-appliance roll-back --from 1; ls /boot/EFI/Linux/*_1+0-1.efi")
          check_stores(1)
          store_flows(2)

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
          check_stores(1, 2)
          assert "no version that has passed" in sensor.fail("trawl-appliance roll-back 2>&1")
    '';
}
