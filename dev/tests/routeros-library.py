"""One client of routeros-clients.sh: the package routeros-client, over REST or SSH."""

import sys
from pathlib import Path

from routeros_client import RestApi, SshApi

SWITCH = "/interface/ethernet/switch"
PORT = f"{SWITCH}/port"
directory, transport, port, *wanted = sys.argv[1:]

if transport == "rest":
    api = RestApi("127.0.0.1", "trawl", Path(directory, "password").read_text(), port=int(port))
else:
    keys = {"key_filename": f"{directory}/id_ed25519", "known_hosts": f"{directory}/scanned"}
    api = SshApi("127.0.0.1", "trawl", port=int(port), allow_agent=False, look_for_keys=False, **keys)


def find(menu, name):
    return next(row for row in api.print(menu) if row["name"] == name)


def change(menu, name, values):
    item = find(menu, name)[".id"]
    if transport == "rest":
        api.set(f"{menu}/{item}", **values)
    else:
        api.set(menu, **{".id": item}, **values)


if wanted:
    target, flag = wanted
    change(SWITCH, "switch1", {"mirror-target": target})
    change(PORT, "ether2", {"mirror-ingress": flag, "mirror-egress": flag})
source = find(PORT, "ether2")
print(find(SWITCH, "switch1")["mirror-target"], source["mirror-ingress"], source["mirror-egress"])
api.close()
