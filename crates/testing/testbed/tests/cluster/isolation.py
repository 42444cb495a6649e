"""Runs in the container of an analyzer, with the address of the worker, and prints what it can reach."""
import http.client
import json
import os
import ssl
import sys


def request(address, method, path):
    connection = http.client.HTTPSConnection(address, timeout=10, context=ssl._create_unverified_context())
    connection.request(method, path)
    return connection.getresponse().status


def is_token(path):
    return os.path.isfile(path) and open(path, "rb").read(3) == b"eyJ"


def process_users():
    """Leaves out runc, which is root for a moment when it starts the kubelet's probe."""
    for pid in filter(str.isdigit, os.listdir("/proc")):
        try:
            if not open(f"/proc/{pid}/comm").read().startswith("runc:["):
                yield os.stat(f"/proc/{pid}").st_uid
        except (FileNotFoundError, ProcessLookupError):
            continue


paths = []
for directory, subdirectories, files in os.walk("/"):
    if directory == "/":
        subdirectories[:] = set(subdirectories) - {"proc", "sys", "dev"}
    paths += [os.path.join(directory, name) for name in files]
# With cgroup v1, /sys/fs/cgroup is a tmpfs of this container that holds the read-only hierarchies.
mounts = [line.split()[1:4] for line in open("/proc/mounts") if " /sys/fs/cgroup tmpfs " not in line]
status = dict(line.split(":\t", 1) for line in open("/proc/self/status").read().splitlines())
print(json.dumps({
    "capabilities": [int(status[name], 16) for name in ("CapEff", "CapBnd")],
    "interfaces": sorted(line.split(":")[0].strip() for line in open("/proc/net/dev") if ":" in line),
    "users": list(set(process_users())),
    "secrets": [path for path in paths if path.endswith(("captured.sock", "cursors.json")) or is_token(path)],
    "feeds": [path for path in paths if path.endswith(".feed.sock")],
    "writable": sorted(path for path, _, options in mounts if options.startswith("rw") and not path.startswith(("/proc", "/dev"))),
    "api": request(os.environ["KUBERNETES_SERVICE_HOST"], "GET", "/apis/trawl.cloud/v1alpha1/networktaps") in (401, 403),
    "worker": request(sys.argv[1], "POST", "/v1/alerts"),
}))
