"""The tests of vm-tests/appliance: tests.py DIRECTORY TEST ARGUMENT..., in a network namespace that it may change."""

import json
import shlex
import subprocess
import sys
from functools import partial
from pathlib import Path

import embedded
import installation
from cables import REPOSITORY, connect, disk
from machine import TIMEOUT, Machine, run, say
from servers import K3s, Time, Updates, start_proxy

DIRECTORY = Path(sys.argv[1])
CAPTURE = "capture --interface enp0s4 --cable enp0s5 --mode zero-copy"


def bad_input(image):
    configuration = connect("192.0.2.1", "192.0.2.5", 24) | {"server": "https://192.0.2.1:6443", "token": "wrong"}
    with Machine(DIRECTORY, disk(image), 4, secure_boot=True) as sensor:
        sensor.start()
        sensor.wait_for_console("Access Denied")

    signed, key = DIRECTORY.with_name("signed.raw"), DIRECTORY.with_name("db.key")
    run("openssl", "pkey", "-in", "/usr/share/ovmf/PkKek-1-snakeoil.key", "-passin", "pass:snakeoil", "-out", key)
    run(REPOSITORY / "images/sign", key, "/usr/share/ovmf/PkKek-1-snakeoil.pem", disk(image), signed)
    with Machine(DIRECTORY, signed, 4, secure_boot=True) as sensor:
        sensor.start()
        sensor.wait_for_console("too small: it has 4 GiB and needs 21 GiB", "not found; create trawl.json", "enp0s4 ")
        sensor.succeed("journalctl -k | grep 'Secure boot enabled'")
        sensor.scenario(CAPTURE)

    with Machine(DIRECTORY, disk(image), 32) as sensor:
        sensor.configure(configuration | {"management": {"interface": "enp9s0"}})
        sensor.start()
        sensor.wait_for_console("there is no interface enp9s0; put one of these")
        sensor.succeed(f"mount -o remount,rw /config; echo {shlex.quote(json.dumps(configuration))} >/config/trawl.json")
        sensor.reboot()
        sensor.wait_for_console("enp0s3 has 192.0.2.5", "https://192.0.2.1:6443 is unreachable")
        K3s("192.0.2.1", DIRECTORY).start()
        sensor.wait_for_console("refuses the token; run")
        sensor.scenario(f"{CAPTURE} --disk-history")
        settings = sensor.succeed("journalctl -b -u 'trawl-mirror-interface@*' -o cat; ethtool -k enp0s4")
        assert "enp0s3 is the management interface" in settings and "generic-receive-offload: off" in settings, settings
        assert "NOARP" in sensor.succeed("ip link show enp0s4")
        free, for_users = map(int, sensor.succeed("stat -f -c '%f %a' /var").split())
        assert free - for_users > free / 25, (free, for_users)
        assert sensor.succeed("stat -f -c %T /var/lib/nixos") == "tmpfs"
        say(sensor.succeed("trawl-appliance status || true"))


def refuse_damaged_files(sensor, good):
    """Leaves the good update in /var/update."""
    sensor.succeed(f"mkdir /var/update; cd /var/update; for name in {' '.join(path.name for path in good.iterdir())}; do curl -fsSO http://192.168.1.3/updates/$name; done")
    sensor.refuses("tar -c -C /var update | head -c 1000000 | trawl-appliance update --from -", "cannot be unpacked")
    sensor.succeed("cd /var/update; echo >>*.efi; cp SHA256SUMS /var/sums")
    sensor.refuses("trawl-appliance update --from /var/update", ".efi is damaged")
    sensor.succeed("cd /var/update; sha256sum *.efi *.hash *.store >SHA256SUMS")
    sensor.refuses("trawl-appliance update --from /var/update", "signature")
    sensor.succeed("cd /var/update; truncate --size=-1 *.efi; cp /var/sums SHA256SUMS; sync")


def update(image, good, broken):
    configuration = connect("192.168.1.3", "192.168.1.2", 24)
    server = Updates("192.168.1.3")
    server.start()
    with Machine(DIRECTORY, disk(image), 32, configuration=configuration) as sensor:

        def cut_power(when):
            say(f"power cut {when}")
            sensor.crash()
            run("mdir", "-a", "-i", sensor.partition("trawl-esp"), "::EFI/Linux")
            sensor.start()

        sensor.start()
        sensor.wait_for_console("Repartition Root Disk")
        cut_power("while the first boot makes the partitions")
        sensor.scenario("booted --version 1")
        sensor.succeed("echo kept >/var/lib/test; sync")

        server.directory = Path(good)
        refuse_damaged_files(sensor, Path(good))
        for suffix, what in ((".store", "the other slot"), (".efi", "the ESP")):
            server.stall_suffix = suffix
            server.stalled.clear()
            sensor.succeed("systemctl start --no-block trawl-update")
            assert server.stalled.wait(TIMEOUT), sensor.succeed("journalctl -u trawl-update")
            server.stall_suffix = None
            if suffix == ".efi":
                # Waits until the partial file is on the ESP.
                sensor.succeed("until [ -n \"$(find /boot/EFI/Linux -name '.*' -size +1M)\" ]; do sleep 1; done")
            cut_power(f"while an update writes to {what}")
            sensor.scenario("booted --version 1")
        assert "version 2 is installed" in sensor.succeed("tar -c -C /var update | trawl-appliance update --from -")
        sensor.credentials["trawl.config"] = json.dumps(configuration | {"proxy": start_proxy("192.168.1.3", DIRECTORY)})
        cut_power("after the update")
        sensor.wait_for_console("Booting initrd")
        cut_power("in the first of two tries")
        sensor.scenario("booted --version 2")

        server.directory = Path(broken)
        sensor.succeed("trawl-appliance roll-back --from 1; ls /boot/EFI/Linux/*_1+0-1.efi")
        sensor.succeed("systemctl start --no-block trawl-update")
        for _ in range(2):
            sensor.wait_for_shutdown()
            sensor.start()
            sensor.wait_for_console("trawl-sensor 3, on trial", "unavailable")
        sensor.wait_for_shutdown()
        sensor.start()
        sensor.scenario("booted --version 2 --rolled-back 3")
        assert "tinyproxy" in server.via, "version 3 did not come through the proxy"
        assert sensor.succeed("cat /var/lib/test") == "kept"
        assert "no version that has passed" in sensor.succeed("! trawl-appliance roll-back")


def node(image, server, token):
    """In the network of dev/lib/container.sh, where the control plane runs."""
    gateway = "198.51.100.1"
    configuration = connect(gateway, "198.51.100.6", 24)
    run("ip", "address", "flush", "dev", "lan")
    run("ip", "link", "set", "lan", "master", "bridge")
    run("ip", "link", "add", "source", "up", "type", "veth", "peer", "name", "traffic")
    run("ip", "link", "set", "traffic", "up")
    Time(gateway).start()

    def scenario(arguments):
        say(f"scenario {arguments}")
        run("trawl-testbed", "scenario", *arguments.split())

    with Machine(DIRECTORY, disk(image), 32) as sensor:
        configuration["management"]["ntp"] = [gateway]
        sensor.configure(configuration | {"name": "sensor-2", "server": server, "token": token})
        sensor.start()
        rules = shlex.quote((REPOSITORY / "dev/analyzers/local.rules").read_text())
        sensor.succeed(f"echo {rules} | trawl-appliance rules -")
        sensor.scenario(f"booted --version {disk(image).stem.rpartition('_')[2]}")
        scenario(f"mirror --address {gateway}")
        sensor.wait_for_console("the kubelet runs")

        tap = "--node sensor-2 --interface enp0s4 --cable cable"
        traffic = subprocess.Popen("setpriv --pdeathsig=KILL trawl-traffic send -i traffic --sender packet --rate 200 --duration 60m".split())
        scenario(f"end-to-end {tap} --source source --address {gateway}")
        traffic.kill()
        scenario(f"policy {tap}")
        sensor.check_network_policies()
        sensor.wait_for_console("appliance: zero-copy")
        say(sensor.succeed("trawl-appliance status"))


{
    "bad-input": bad_input,
    "clock": partial(embedded.wrong_first_clock, DIRECTORY),
    "disks": partial(installation.disks, DIRECTORY),
    "embedded": partial(embedded.stick_to_capture, DIRECTORY),
    "node": node,
    "update": update,
}[sys.argv[2]](*sys.argv[3:])
