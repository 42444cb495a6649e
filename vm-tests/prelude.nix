# The Python functions that the scripts share, for the nodes that a test has.
pkgs: nodes:
let
  inherit (pkgs.lib) optionalString;
  inherit (nodes.sensor.system.build) disk;
in
''
  import shlex

  def copy_rules(node) -> None:
      rules = ${builtins.toJSON (builtins.readFile ../dev/analyzers/local.rules)}
      node.wait_for_unit("trawl-first-boot.service")
      node.succeed(f"echo {shlex.quote(rules)} | trawl-appliance rules -")
''
+ optionalString (nodes ? sensor) ''
  import json
  import os
  import subprocess

  def flash_and_start(fields: dict) -> None:
      """Saves trawl.json on a copy of the image. Other machines must run already, or they would take this disk too."""
      configuration = fields | {
          "name": "sensor-1",
          "management": {"interface": "enp0s20", "address": "192.0.2.5/24", "gateway": "192.0.2.1"},
      }
      with open("${disk}/repart-output.json") as table:
          offset = next(part["offset"] for part in json.load(table) if part["label"] == "TRAWL-CONF")
      subprocess.run(["${pkgs.coreutils}/bin/cp", "--sparse=always", "--no-preserve=mode", "${disk}/${nodes.sensor.image.baseName}.raw", "sensor.raw"], check=True)
      subprocess.run(["${pkgs.mtools}/bin/mcopy", "-i", f"sensor.raw@@{offset}", "-", "::trawl.json"], input=json.dumps(configuration).encode(), check=True)
      subprocess.run(["${nodes.sensor.virtualisation.qemu.package}/bin/qemu-img", "create", "-f", "qcow2", "-F", "raw", "-b", "sensor.raw", "sensor.qcow2", "32G"], check=True)
      os.environ["NIX_DISK_IMAGE"] = os.path.abspath("sensor.qcow2")
      sensor.start()

  def wait_for_console(*texts: str) -> None:
      for text in texts:
          with subtest(f"the console says: {text}"):
              retry(lambda _: text in sensor.get_console_log())

  def check_status() -> None:
      """The network of a test has no time server."""
      print(sensor.wait_until_succeeds("""trawl-appliance status | tee status || true
          grep -q '^ok  *firewall' status
          ! grep ^PROBLEM status | grep -v '^PROBLEM clock '"""))

  def check_network_policies() -> None:
      """k3s only logs that the kernel refuses its rules, and then lets all traffic of pods pass."""
      sensor.succeed("iptables --list-rules | grep KUBE-POD-FW-")
''
+ optionalString (nodes ? device) ''
  def configure_cable_interface() -> None:
      """Datagrams from the device to 10.9.0.2 then reach the mirror interface."""
      device.succeed(
          "ip link set cable0 up",
          "ip address add 10.9.0.1/24 dev cable0",
          "ip neighbour add 10.9.0.2 lladdr 02:00:00:00:00:02 dev cable0",
      )

  def check_firewall(address: str, allowed: int, dropped: int) -> None:
      """Without a firewall, a connection is accepted or refused, and does not time out."""
      device.wait_until_succeeds(f"timeout 5 bash -c '</dev/tcp/{address}/{allowed}'")
      status, _ = device.execute(f"timeout 5 bash -c '</dev/tcp/{address}/{dropped}'")
      assert status == 124, f"the firewall of {address} lets port {dropped} pass"
''
+ optionalString (nodes ? control) ''
  def start_cluster() -> None:
      device.start()
      copy_rules(control)
      control.wait_for_unit("k3s.service")
      kubeconfig = control.wait_until_succeeds("sed s/127.0.0.1/192.0.2.2/ /etc/rancher/k3s/k3s.yaml")
      device.wait_for_unit("multi-user.target")
      device.succeed(f"mkdir -p ~/.kube; echo {shlex.quote(kubeconfig)} >~/.kube/config")
      check_firewall("192.0.2.2", allowed=6443, dropped=10250)
''
