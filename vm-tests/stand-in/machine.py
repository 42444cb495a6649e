"""A virtual machine with UEFI firmware that boots an unchanged disk image.

Its NICs are enp0s3, connected to the tap device `lan`, and enp0s4, connected to the tap device `cable` and to its own enp0s5.
"""

import base64
import contextlib
import json
import os
import re
import shlex
import shutil
import socket
import subprocess
import time
from datetime import UTC, datetime, timedelta
from pathlib import Path

FIRMWARE = Path("/usr/share/OVMF")
TIMEOUT = 600
# With ERMS and FSRM, programs copy memory by `rep movsb`, which QEMU emulates byte by byte. SMAP and protection keys add
# work to system calls and context switches.
CPU = "max,la57=off,erms=off,fsrm=off,fsrs=off,fsrc=off,fzrm=off,smap=off,pku=off,pks=off"

# The image has no login, so a unit that comes as an SMBIOS credential runs the commands of the test.
SHELL = """
# Each context switch empties the caches of the emulator. Under Secure Boot the kernel refuses these settings.
mount -t debugfs debugfs /sys/kernel/debug
echo 30000000 >/sys/kernel/debug/sched/base_slice_ns
for feature in NO_HRTICK NO_WAKEUP_PREEMPTION; do echo $feature >/sys/kernel/debug/sched/features; done
until [ -e /dev/virtio-ports/shell ]; do sleep 0.2; done
exec <>/dev/virtio-ports/shell
echo ready >&0
export PATH=$(cat /etc/search-path):/usr/bin:/usr/sbin
PATH+=:$(dirname "$(realpath "$(type -P trawl-appliance)")")
while read -r command; do
  output=$(bash -ec "$(base64 -d <<<$command)" 2>&1 </dev/null)
  echo "$? $(base64 -w0 <<<$output)" >&0
done
"""
EXPLAIN = """
journalctl --boot --no-pager --lines 60 --unit 'trawl-*' --unit k3s | cut -c1-400
kubectl --request-timeout 60s get pods,networktaps,capturepolicies,capturejobs --all-namespaces || true
"""
CREDENTIALS = {
    "test-shell": SHELL,
    "systemd.extra-unit.test-shell.service": "[Service]\nImportCredential=test-shell\nExecStart=/bin/bash %d/test-shell\n",
    "systemd.unit-dropin.multi-user.target": "[Unit]\nWants=test-shell.service\n",
    # Saves emulated CPU time with fewer garbage collections and timer interrupts. Pods inherit the slack.
    "systemd.unit-dropin.k3s.service": "[Service]\nEnvironment=GOGC=300\nTimerSlackNSec=10ms\n",
}
# How a disk is connected. The initrd of the stand-in has no driver for SATA.
CONTROLLERS = {"sata": "ide-hd", "usb": "usb-storage,bus=usb.0,removable=on", "virtio": "virtio-blk-pci"}
PROGRESS = re.compile(r"  OK  |Starting |Stopping |/start running|^.?M?$")
STARTED = time.monotonic()


def say(text):
    print(f"{time.monotonic() - STARTED:4.0f} s  {text}", flush=True)


def run(*command, **options):
    return subprocess.run([str(word) for word in command], check=True, **options)


class Machine:
    """Stops at the end of a `with`, and shows its console after a failure. A reboot ends QEMU, and `start` continues it."""

    def __init__(self, directory, image, gib, secure_boot=False, configuration=None):
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir()
        self.directory, self.disk, self.secure_boot = directory, directory / "disk", secure_boot
        self.process = self.shell = None
        # Files in `directory` with their controllers. The first one boots.
        self.disks = {"disk": "virtio"}
        self.clock_offset = timedelta()
        run("cp", "--sparse=always", "--no-preserve=mode", image, self.disk)
        run("truncate", f"--size={gib}G", self.disk)
        self.firmware = ".snakeoil" if secure_boot else ""
        shutil.copy(FIRMWARE / f"OVMF_VARS_4M{self.firmware}.fd", directory / "vars")
        self.credentials = CREDENTIALS | ({"trawl.config": json.dumps(configuration)} if configuration else {})

    def __enter__(self):
        return self

    def __exit__(self, error, *_):
        if error and self.process:
            print(*[line for line in self.console().splitlines() if not PROGRESS.search(line)][-150:], sep="\n")
            with contextlib.suppress(OSError, AssertionError, ValueError):
                print(self.succeed(EXPLAIN) if self.is_ready else "")
        self.crash()

    def partition(self, label):
        """For mtools."""
        table = json.loads(run("sfdisk", "--json", self.disk, capture_output=True).stdout)["partitiontable"]
        start = next(part["start"] for part in table["partitions"] if part["name"] == label)
        return f"{self.disk}@@{start * 512}"

    def configure(self, configuration):
        """Copies trawl.json to the flashed disk, as a user does."""
        run("mcopy", "-o", "-i", self.partition("TRAWL-CONF"), "-", "::trawl.json", input=json.dumps(configuration).encode())

    def add_disk(self, name: str, gib: float, controller: str = "virtio") -> Path:
        """A new disk, from the next start on."""
        path = self.directory / name
        path.unlink(missing_ok=True)
        run("truncate", f"--size={int(gib * 1024)}M", path)
        self.disks[name] = controller
        return path

    def reboot(self) -> None:
        self.shut_down("systemctl --no-block reboot")
        self.start()

    def shut_down(self, command: str = "systemctl --no-block poweroff") -> None:
        # The shell may be stopped before it answers.
        with contextlib.suppress(ValueError):
            self.succeed(command)
        self.wait_for_shutdown()

    def start(self):
        flags = [
            "-machine q35 -accel tcg,thread=multi -smp 2 -m 5120 -nodefaults -display none -no-reboot -serial file:console",
            f"-cpu {CPU}",
            "-uuid 7a1b2c3d-0001-4000-8000-000000000001 -device virtio-rng-pci,addr=7",
            f"-drive if=pflash,format=raw,readonly=on,file={FIRMWARE}/OVMF_CODE_4M{self.firmware}.fd -drive if=pflash,format=raw,file=vars",
            "-global driver=cfi.pflash01,property=secure,value=on" if self.secure_boot else "",
            f"-rtc base={datetime.now(UTC) + self.clock_offset:%Y-%m-%dT%H:%M:%S} -device qemu-xhci,id=usb,addr=2",
            "-device virtio-serial-pci,addr=6 -chardev socket,id=shell,path=shell -device virtserialport,chardev=shell,name=shell",
            "-netdev tap,id=lan,ifname=lan,script=no,downscript=no -device virtio-net-pci,netdev=lan,addr=3,romfile=",
            "-netdev tap,id=cable,ifname=cable,script=no,downscript=no,vnet_hdr=off -netdev hubport,id=outside,hubid=0,netdev=cable",
            # Zero-copy needs the DMA interface of the kernel, which virtio uses only behind an IOMMU.
            "-netdev hubport,id=mirror,hubid=0 -device virtio-net-pci,netdev=mirror,addr=4,romfile=,disable-legacy=on,iommu_platform=on",
            "-netdev hubport,id=loop,hubid=0 -device virtio-net-pci,netdev=loop,addr=5,romfile=",
        ]
        for index, (name, controller) in enumerate(self.disks.items()):
            flags.append(f"-drive if=none,id={name},format=raw,cache=unsafe,discard=unmap,detect-zeroes=unmap,file={name}")
            place = f",addr={8 + index:x}" if controller == "virtio" else ""
            flags.append(f"-device {CONTROLLERS[controller]},drive={name}{place}{',bootindex=1' if index == 0 else ''}")
        for name, text in self.credentials.items():
            (self.directory / name).write_text(f"io.systemd.credential.binary:{name}={base64.b64encode(text.encode()).decode()}")
            flags.append(f"-smbios type=11,path={name}")
        for name in ("console", "shell"):
            (self.directory / name).unlink(missing_ok=True)
        with socket.create_server(str(self.directory / "shell"), family=socket.AF_UNIX) as listener:
            listener.settimeout(30)
            command = ["setpriv", "--pdeathsig=KILL", *shlex.split(os.environ["QEMU"]), *" ".join(flags).split()]
            self.process = subprocess.Popen(command, cwd=self.directory, stdin=subprocess.DEVNULL)
            connection, _ = listener.accept()
        # Longer than a scenario waits, so that its own message says what it waited for.
        connection.settimeout(2 * TIMEOUT)
        self.shell, self.is_ready = connection.makefile("rw"), False

    def succeed(self, command):
        self.is_ready = self.is_ready or self.shell.readline() == "ready\n"
        assert self.is_ready, "the machine ended during its boot"
        print(base64.b64encode(command.encode()).decode(), file=self.shell, flush=True)
        status, output = self.shell.readline().split(" ")
        output = base64.b64decode(output).decode(errors="replace").strip()
        assert status == "0", f"{command}: exit {status}\n{output}"
        return output

    def refuses(self, command: str, words: str) -> None:
        output = self.succeed(f"! {{ {command}; }}")
        assert words in output, f"{command} does not say: {words}\n{output}"
        say(f"{command}: {output}")

    def wait_until(self, command: str) -> str:
        """Returns its output once it succeeds."""
        deadline = time.monotonic() + 3 * TIMEOUT
        while True:
            try:
                return self.succeed(command)
            except AssertionError:
                if time.monotonic() > deadline:
                    raise
                time.sleep(15)

    def check_network_policies(self) -> None:
        """k3s only logs that the kernel refuses its rules, and then lets all traffic of pods pass."""
        assert "KUBE-POD-FW-" in self.succeed("iptables --list-rules"), "NetworkPolicies are not enforced"

    def scenario(self, arguments):
        say(f"scenario {arguments}\n{self.succeed(f'trawl-testbed scenario {arguments}')}")

    def console(self):
        path = self.directory / "console"
        return path.read_text(errors="replace") if path.exists() else ""

    def wait_for_console(self, *texts):
        for text in texts:
            deadline = time.monotonic() + 3 * TIMEOUT
            while text not in self.console():
                assert self.process.poll() is None and time.monotonic() < deadline, f"the console does not say: {text}"
                time.sleep(0.2)
            say(f"the console says: {text}")

    def wait_for_shutdown(self):
        self.process.wait(TIMEOUT)

    def crash(self):
        """A power cut. All writes that the machine has completed are on its disk."""
        if self.process:
            self.process.kill()
            self.process.wait()
