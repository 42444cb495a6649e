"""A flashed sensor whose disks, clock and power a test controls. The test itself is the laptop in its network."""

import json
from pathlib import Path

from machine import Machine
from node import TIMEOUT, retry, run, say

REPOSITORY = Path(__file__).resolve().parents[2]
LAPTOP, ADDRESS = "192.0.2.1", "192.0.2.5"
CABLES = {"enp0s3": "lan", "enp0s4": "cable"}


def connect() -> dict:
    """Makes the tap devices, and returns a trawl.json for the far end of `lan`."""
    run("ip", "link", "set", "lo", "up")
    for tap in CABLES.values():
        run("ip", "tuntap", "add", tap, "mode", "tap")
        run("ip", "link", "set", tap, "addrgenmode", "none", "up")
    run("ip", "address", "add", f"{LAPTOP}/24", "dev", "lan")
    management = {"interface": "enp0s3", "address": f"{ADDRESS}/24", "gateway": LAPTOP}
    return {"name": "sensor-1", "management": management}


def embedded_example() -> dict:
    """The trawl.json that the image comes with, for a site without the internet."""
    example = json.loads((REPOSITORY / "images/examples/embedded.json").read_text())
    example["tap"]["interface"] = "enp0s4"
    key = (Path.home() / "key.pub").read_text().strip()
    return example | {"sshKeys": [key], "rules": {"source": "file"}}


def disk(image: str) -> Path:
    return next(
        path
        for path in Path(image).glob("*.raw")
        if not path.name.endswith((".hash.raw", ".store.raw"))
    )


class Sensor(Machine):
    def __init__(self, image: Path, gib: int, secure_boot: bool = False) -> None:
        super().__init__(Path("sensor").absolute(), CABLES, secure_boot)
        self.disk = self.directory / "disk"
        self.disks = {"disk": "virtio"}
        run("cp", "--sparse=always", "--no-preserve=mode", image, self.disk)
        run("truncate", f"--size={gib}G", self.disk)

    def partition(self, label: str) -> str:
        """For mtools."""
        table = json.loads(
            run("sfdisk", "--json", self.disk, capture_output=True).stdout
        )["partitiontable"]
        start = next(
            part["start"] for part in table["partitions"] if part["name"] == label
        )
        return f"{self.disk}@@{start * 512}"

    def configure(self, configuration: dict) -> None:
        """Copies trawl.json to the flashed disk, as a user does."""
        text = json.dumps(configuration).encode()
        run(
            "mcopy",
            "-oi",
            self.partition("TRAWL-CONF"),
            "-",
            "::trawl.json",
            input=text,
        )

    def add_disk(self, name: str, gib: float, controller: str = "virtio") -> Path:
        """A new disk, from the next start on."""
        path = self.directory / name
        path.unlink(missing_ok=True)
        run("truncate", f"--size={int(gib * 1024)}M", path)
        self.disks[name] = controller
        return path

    def reboot(self) -> None:
        self.shut_down_by("systemctl --no-block reboot")
        self.start()

    def refuses(self, command: str, words: str) -> None:
        output = self.fail(command) + self.errors
        assert words in output, f"{command} does not say: {words}\n{output}"

    def scenario(self, arguments: str) -> None:
        programs = "$(dirname $(realpath $(type -P trawl-appliance)))"
        print(self.succeed(f"PATH+=:{programs} trawl-testbed scenario {arguments}"))

    def shows(self, text: str) -> bool:
        is_running = self.process and self.process.poll() is None
        is_shown = text in self.get_console_log()
        assert is_shown or is_running, "the machine has ended"
        return is_shown

    def wait_for_console(self, *texts: str) -> None:
        for text in texts:
            say(f"until the console says: {text}")
            retry(lambda _, text=text: self.shows(text), 2 * TIMEOUT)
