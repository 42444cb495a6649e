# The embedded image with its example of trawl.json, and the commands of the manual. Then a boot without the management cable.
{ machines, ... }:
let
  commands = builtins.filter (
    line: builtins.isString line && builtins.substring 0 9 line == "trawlctl "
  ) (builtins.split "\n" (builtins.readFile ../docs/install/appliance.md));
in
{
  nodes.sensor = {
    imports = [ machines.sensor ];
    services.trawl.cluster.mode = "embedded";
  };
  nodes.device = machines.device;
  script = _: ''
    import re

    DETECTING = "the tap mirror is Active, and the policy alerts is Armed"
    KUBECTL = "kubectl -n trawl-system --request-timeout 60s"
    printed_connect, printed_capture = ${builtins.toJSON commands}[:2]

    def raise_alert(mark: str) -> None:
        device.succeed(f"echo {mark} >/dev/udp/10.9.0.2/6666")

    def download_alert(mark: str, after: str) -> str:
        """Returns the name of the policy's next capture, which must have the alert's datagram."""
        last = KUBECTL + " get capturepolicy alerts -o jsonpath={.status.lastCaptureRef.name}"
        job = device.wait_until_succeeds(f"{last} | grep -vx '{after}'").strip()
        device.wait_until_succeeds(f"{KUBECTL} wait capturejob/{job} --for=jsonpath={{.status.phase}}=Completed")
        device.succeed(f"trawlctl capture download {job} -o {mark}.pcapng", f"grep -qaF {mark} {mark}.pcapng")
        return job

    device.wait_for_unit("multi-user.target")
    configure_cable_interface()
    device.succeed("systemd-run trawl-traffic send -i cable0 --sender packet --rate 2 --duration 120m")
    key = device.succeed("ssh-keygen -q -t ed25519 -N \"\" -f ~/.ssh/id_ed25519; cat ~/.ssh/id_ed25519.pub").strip()
    example = json.loads(${builtins.toJSON (builtins.readFile ../images/examples/embedded.json)})
    example["tap"]["interface"] = "enp0s21"
    example["policy"] |= {"duration": "5s", "severities": [2]}
    flash_and_start(example | {"sshKeys": [key], "rules": {"source": "file"}})
    copy_rules(sensor)
    wait_for_console("trawlctl connect", "operator, gateway and worker are available", DETECTING)

    with subtest("the commands of the manual lead to a capture"):
        connect = re.findall(r"trawlctl connect \S+ --fingerprint SHA256:\S{43}", sensor.get_console_log())[-1]
        # The manual has the fingerprint of another sensor.
        assert connect[:-43] == printed_connect[:-43], printed_connect
        assert connect[-43:] in device.fail(f"{printed_connect} 2>&1")
        device.succeed(connect, printed_capture)
        print(device.succeed(f"trawl-traffic verify {printed_capture.split()[-1]} --stream 0"))

    with subtest("an alert has its packets"):
        raise_alert("first-alert")
        first = download_alert("first-alert", after="")

    wait_for_console("mirror: zero-copy", "the image has Suricata ", " Mbit/s")
    check_firewall("192.0.2.5", allowed=30443, dropped=10250)
    check_network_policies()
    check_status()

    with subtest("the sensor captures after a boot without its management cable"):
        sensor.shutdown()
        sensor.start()
        sensor.block()
        wait_for_console(DETECTING)
        device.fail("timeout 5 bash -c '</dev/tcp/192.0.2.5/22'")
        raise_alert("alert-without-link")
        sensor.wait_until_succeeds("grep -rqaF alert-without-link /var/lib/trawl/captures")
        sensor.unblock()
        wait_for_console("operator, gateway and worker are available")
        download_alert("alert-without-link", after=first)
  '';
}
