"""A virtual machine with UEFI firmware that boots an unchanged disk image."""

import base64
import contextlib
import os
import re
import shlex
import shutil
import socket
import subprocess
from datetime import UTC, datetime, timedelta
from pathlib import Path

from node import TIMEOUT, Node

FIRMWARE = Path("/usr/share/OVMF")
# With ERMS and FSRM, programs copy memory by `rep movsb`, which QEMU emulates byte by byte. SMAP and protection keys add
# work to system calls and context switches.
CPU = (
    "max,la57=off,erms=off,fsrm=off,fsrs=off,fsrc=off,fzrm=off,smap=off,pku=off,pks=off"
)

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
set -o pipefail
while read -r line; do
  output=$(eval "$(base64 -d <<<$line)" 2>/run/test-errors </dev/null | base64 -w0)
  echo "$? $output $(base64 -w0 /run/test-errors)" >&0
done
"""
CREDENTIALS = {
    "test-shell": SHELL,
    "systemd.extra-unit.test-shell.service": "[Service]\nImportCredential=test-shell\nExecStart=/bin/bash %d/test-shell\n",
    "systemd.unit-dropin.multi-user.target": "[Unit]\nWants=test-shell.service\n",
    # Saves emulated CPU time with fewer garbage collections and timer interrupts. Pods inherit the slack.
    "systemd.unit-dropin.k3s.service": "[Service]\nEnvironment=GOGC=300\nTimerSlackNSec=10ms\n",
}
# How a disk is connected. The initrd of the stand-in has no driver for SATA.
CONTROLLERS = {
    "sata": "ide-hd",
    "usb": "usb-storage,bus=usb.0,removable=on",
    "virtio": "virtio-blk-pci",
}
PROGRESS = re.compile(r"  OK  |Starting |Stopping |/start running|^.?M?$")


class Machine(Node):
    """A reboot ends QEMU, and `start` continues it. `cables` has a tap device for each NIC, whose name gives its PCI slot."""

    def __init__(
        self, directory: Path, cables: dict[str, str], secure_boot: bool = False
    ) -> None:
        super().__init__(directory.name)
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir()
        self.directory, self.cables, self.secure_boot = directory, cables, secure_boot
        self.process: subprocess.Popen[bytes] | None = None
        self.cores, self.memory_mib = 2, 5120
        self.options: list[str] = []
        # A machine without one has a screen.
        self.has_serial_port = True
        # They follow those of the image.
        self.kernel_parameters = ""
        # Files with their controllers. The first one boots.
        self.disks: dict[str, str] = {}
        self.clock_offset = timedelta()
        self.credentials = dict(CREDENTIALS)
        self.firmware = ".snakeoil" if secure_boot else ""
        self.is_ready = False
        shutil.copy(FIRMWARE / f"OVMF_VARS_4M{self.firmware}.fd", directory / "vars")

    def arguments(self) -> list[str]:
        flags = [
            # The translated code of a cluster exceeds the default of 1 GiB, and QEMU would then discard all of it.
            "-accel tcg,thread=multi,tb-size=2047",
            "-machine q35 -nodefaults -display none -no-reboot",
            "-serial file:console" if self.has_serial_port else "-serial none -vga std",
            f"-cpu {CPU} -smp {min(self.cores, len(os.sched_getaffinity(0)))} -m {self.memory_mib} -monitor stdio",
            "-uuid 7a1b2c3d-0001-4000-8000-000000000001 -device virtio-rng-pci,addr=7",
            f"-drive if=pflash,format=raw,readonly=on,file={FIRMWARE}/OVMF_CODE_4M{self.firmware}.fd -drive if=pflash,format=raw,file=vars",
            "-global driver=cfi.pflash01,property=secure,value=on"
            if self.secure_boot
            else "",
            f"-rtc base={datetime.now(UTC) + self.clock_offset:%Y-%m-%dT%H:%M:%S} -device qemu-xhci,id=usb,addr=2",
            "-device virtio-serial-pci,addr=6 -chardev socket,id=shell,path=shell -device virtserialport,chardev=shell,name=shell",
            *(f"-smbios type=11,path={name}" for name in self.credentials),
            *(
                ["-smbios type=11,path=kernel-parameters"]
                if self.kernel_parameters
                else []
            ),
        ]
        for nic, tap in self.cables.items():
            flags.append(
                f"-netdev tap,id={tap},ifname={tap},script=no,downscript=no,vnet_hdr=off"
            )
            flags.append(
                f"-device virtio-net-pci,id={nic},netdev={tap},addr={int(nic.removeprefix('enp0s')):x},romfile="
            )
        for index, (file, controller) in enumerate(self.disks.items()):
            kind = "qcow2" if file.endswith(".qcow2") else "raw"
            flags.append(
                f"-drive if=none,id=disk{index},format={kind},cache=unsafe,discard=unmap,detect-zeroes=unmap,file={file}"
            )
            place = f",addr={8 + index:x}" if controller == "virtio" else ""
            flags.append(
                f"-device {CONTROLLERS[controller]},drive=disk{index}{place}{',bootindex=1' if index == 0 else ''}"
            )
        return " ".join(flags).split() + self.options

    def power_on(self) -> None:
        for name, text in self.credentials.items():
            (self.directory / name).write_text(
                f"io.systemd.credential.binary:{name}={base64.b64encode(text.encode()).decode()}"
            )
        (self.directory / "kernel-parameters").write_text(
            f"io.systemd.stub.kernel-cmdline-extra={self.kernel_parameters}"
        )
        for name in ("console", "shell"):
            (self.directory / name).unlink(missing_ok=True)
        with socket.create_server(
            str(self.directory / "shell"), family=socket.AF_UNIX
        ) as listener:
            listener.settimeout(30)
            command = [
                "setpriv",
                "--pdeathsig=KILL",
                *shlex.split(os.environ["QEMU"]),
                *self.arguments(),
            ]
            self.process = subprocess.Popen(
                command,
                cwd=self.directory,
                bufsize=0,
                stdin=subprocess.PIPE,
                stdout=subprocess.DEVNULL,
            )
            connection, _ = listener.accept()
        # Longer than a scenario waits, so that its own message says what it waited for.
        connection.settimeout(2 * TIMEOUT)
        self.shell, self.is_ready = connection.makefile("rw"), False

    def run_shell(self, line: str) -> tuple[int, bytes, bytes]:
        self.is_ready = self.is_ready or self.shell.readline() == "ready\n"
        assert self.is_ready, f"{self.name} ended during its boot"
        print(base64.b64encode(line.encode()).decode(), file=self.shell, flush=True)
        if not (answer := self.shell.readline()):
            raise ConnectionError(f"{self.name} ended during a command")
        status, output, errors = answer.split(" ")
        return int(status), base64.b64decode(output), base64.b64decode(errors)

    def get_console_log(self) -> str:
        path = self.directory / "console"
        return path.read_text(errors="replace") if path.exists() else ""

    def set_first_link(self, state: str) -> None:
        assert self.process and self.process.stdin
        self.process.stdin.write(f"set_link {min(self.cables)} {state}\n".encode())

    def block(self) -> None:
        self.set_first_link("off")

    def unblock(self) -> None:
        self.set_first_link("on")

    def shutdown(self) -> None:
        if self.booted:
            self.shut_down_by("systemctl --no-block poweroff")

    def shut_down_by(self, command: str) -> None:
        # The shell may be stopped before it answers.
        with contextlib.suppress(ConnectionError):
            self.succeed(command)
        self.wait_for_shutdown()

    def wait_for_shutdown(self) -> None:
        if self.process:
            self.process.wait(TIMEOUT)
        self.booted = False

    def crash(self) -> None:
        """A power cut. All writes that the machine has completed are on its disk."""
        if self.process:
            self.process.kill()
        self.wait_for_shutdown()

    def explain(self) -> None:
        print(
            *[
                line
                for line in self.get_console_log().splitlines()
                if not PROGRESS.search(line)
            ][-150:],
            sep="\n",
        )
        if self.is_ready:
            super().explain()
