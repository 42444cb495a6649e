"""The boot needs no serial port, and its errors are on the screen: consoles.py JOINING-IMAGE."""

import sys

from node import retry
from sensor import Sensor, connect, disk

# It keeps what the screen shows at the end of the boot, before later lines move that out of sight.
UNITS = {
    "systemd.extra-unit.broken.service": "[Unit]\nDescription=A broken unit\n"
    "[Service]\nType=oneshot\nExecStart=/bin/false\n",
    "systemd.extra-unit.screenshot.service": "[Unit]\nAfter=broken.service\n"
    "[Service]\nType=oneshot\nExecStart=/bin/cp /dev/vcs1 /run/screen\n",
    "systemd.unit-dropin.basic.target": "[Unit]\nWants=broken.service screenshot.service\n",
}


def without_serial_port(sensor):
    sensor.has_serial_port = False
    sensor.credentials |= UNITS
    sensor.start()
    sensor.wait_for_unit("multi-user.target")
    sensor.succeed("grep -a 'Failed to start.*A broken unit' /run/screen")
    retry(lambda _: "not found; create trawl.json" in sensor.succeed("cat /dev/vcs1"))
    sensor.shutdown()


def with_serial_port_turned_off(sensor):
    sensor.has_serial_port = True
    sensor.kernel_parameters = "8250.nr_uarts=0"
    sensor.start()
    retry(lambda _: "not found; create trawl.json" in sensor.succeed("cat /dev/vcs1"))
    sensor.fail("grep ttyS /sys/class/tty/console/active")
    assert "Trawl sensor" not in sensor.get_console_log()


def main(image):
    connect()
    with Sensor(disk(image), 32) as sensor:
        without_serial_port(sensor)
        with_serial_port_turned_off(sensor)


main(*sys.argv[1:])
