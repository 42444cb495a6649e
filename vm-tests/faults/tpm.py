"""The archive key outlives reboots with and without a TPM: tpm.py JOINING-IMAGE."""

import base64
import subprocess
import sys
import uuid

from node import retry
from sensor import Sensor, connect, disk

KEY, CREDENTIAL = "/run/trawl-key/archive.key", "/var/lib/trawl-key/archive-key.cred"
TPM = "-chardev socket,id=tpm,path=tpm.socket -tpmdev emulator,id=tpm,chardev=tpm -device tpm-crb,tpmdev=tpm"
SWTPM = "setpriv --pdeathsig=KILL swtpm socket --tpm2 --terminate --tpmstate dir=. --ctrl type=unixio,path=tpm.socket"


class Board(Sensor):
    swtpm: subprocess.Popen[bytes] | None = None

    def boot(self, has_tpm: bool) -> None:
        """With another machine ID and other PCRs than before."""
        self.shutdown()
        if self.swtpm:
            self.swtpm.wait(30)
        identity = uuid.uuid4()
        self.options = ["-uuid", str(identity)]
        self.kernel_parameters = f"boot-{identity}"
        if has_tpm:
            socket = self.directory / "tpm.socket"
            socket.unlink(missing_ok=True)
            self.swtpm = subprocess.Popen(SWTPM.split(), cwd=self.directory)
            retry(lambda _: socket.exists())
            self.options += TPM.split()
        self.start()
        self.wait_for_unit("trawl-captured.service")

    def read(self, path: str) -> str:
        return self.succeed(f"base64 -w0 {path}")


def main(image: str) -> None:
    configuration = connect() | {"server": "https://192.0.2.1:6443", "token": "unused"}
    with Board(disk(image), 32) as sensor:
        sensor.configure(configuration)
        sensor.boot(has_tpm=True)
        key, credential = sensor.read(KEY), sensor.read(CREDENTIAL)
        machine_id = sensor.read("/etc/machine-id")
        assert len(base64.b64decode(key)) == 32

        sensor.boot(has_tpm=True)
        assert sensor.read("/etc/machine-id") != machine_id
        assert sensor.read(KEY) == key

        sensor.boot(has_tpm=False)
        sensor.fail(f"test -e {KEY}")
        sensor.succeed("journalctl -b -u trawl-archive-key | grep 'cannot decrypt'")
        assert sensor.read(CREDENTIAL) == credential
        sensor.succeed("systemctl stop trawl-archive-key")
        sensor.succeed(
            f"base64 -d <<<{key} >/run/saved && mv {CREDENTIAL} /run/former && trawl-archive-key /run/saved"
        )

        sensor.boot(has_tpm=False)
        assert sensor.read(KEY) == key


main(*sys.argv[1:])
