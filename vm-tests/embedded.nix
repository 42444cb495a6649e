# Boots the embedded image itself, and captures with the commands of the manual: after the first boot, and after a reboot
# with the management cable pulled.
{ self, machines }:
{
  nodes.sensor =
    { lib, ... }:
    {
      imports = [ self.nixosModules.sensor ];
      virtualisation = {
        cores = 4;
        directBoot.enable = false;
        fileSystems = lib.mkForce { };
        interfaces.lan0.vlan = 1;
        interfaces.mirror0.vlan = 2;
        memorySize = 6144;
        mountHostNixStore = false;
        useEFIBoot = true;
      };
      services.trawl = {
        captured.mirrorInterfaces = [ "mirror0" ];
        cluster.mode = "embedded";
      };
    };
  nodes.device = machines.device;
  testScript =
    { nodes, ... }:
    ''
      import json
      ${machines.startDeviceAndFlash nodes.sensor}
      key = device.succeed("ssh-keygen -q -t ed25519 -N \"\" -f /root/.ssh/id_ed25519 && cat /root/.ssh/id_ed25519.pub").strip()
      configuration = json.dumps({
          "name": "sensor",
          "management": {"interface": "lan0", "address": "192.168.1.2/24"},
          "sshKeys": [key],
          "tap": {"interface": "mirror0", "zeek": True, "maxSilence": "24h"},
          "policy": {"severities": [2], "duration": "5s"},
          "rules": {"source": "file"},
      })
      sensor.start()
      sensor.wait_until_succeeds("mountpoint /config")
      sensor.succeed(f"mount -o remount,rw /config && echo '{configuration}' >/config/trawl.json")
      sensor.succeed("trawl-appliance rules - <<'RULES'\n" + ${builtins.toJSON (builtins.readFile ../dev/analyzers/local.rules)} + "RULES\n")
      sensor.shutdown()

      # The alert comes from a datagram to the port 6666 of a host behind the cable.
      device.succeed("ip link set cable0 up && ip address add 10.9.0.1/24 dev cable0 && ip neighbour add 10.9.0.2 lladdr 02:00:00:00:00:02 dev cable0")
      last = "kubectl -n trawl-system get capturepolicy alerts -o jsonpath={.status.lastCaptureRef.name}"

      def capture_an_alert() -> str:
          earlier = sensor.wait_until_succeeds(last)

          def has_captured(_: bool) -> bool:
              device.succeed("echo alert >/dev/udp/10.9.0.2/6666")
              return sensor.wait_until_succeeds(last) != earlier

          retry(has_captured)
          job = sensor.succeed(last)
          sensor.succeed(f"kubectl -n trawl-system wait capturejob/{job} --for=jsonpath={{.status.phase}}=Completed --timeout=300s")
          return job

      sensor.start()
      sensor.wait_until_succeeds("(trawl-appliance status || true) | grep 'the tap mirror is Active, and the policy alerts is Armed'")
      device.succeed(sensor.succeed("(trawl-appliance status || true) | grep -o 'trawlctl connect .*'"))
      device.succeed("trawlctl capture create --tap mirror --duration 10s --download first.pcapng")
      device.succeed(f"trawlctl capture download {capture_an_alert()} -o alert.pcapng")

      sensor.shutdown()
      sensor.start()
      sensor.block()
      job = capture_an_alert()
      sensor.unblock()
      device.wait_until_succeeds(f"trawlctl capture download {job} -o without-link.pcapng")
    '';
}
