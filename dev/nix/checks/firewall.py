"""Sends packets through the firewall of each image, between network namespaces.

usage: firewall.py USERLAND DIRECTORY

DIRECTORY has the start scripts `join` and `embedded`. The links have the names and routes that Cilium and flannel
give them, but neither program runs.
"""

import ctypes
import select
import socket
import subprocess
import sys
from pathlib import Path

USERLAND, SCRIPTS = sys.argv[1:]
CLONE_NEWNS = 0x20000
TCP, UDP = socket.SOCK_STREAM, socket.SOCK_DGRAM
NODE, NODE6, NODE_MAC, PEER_MAC = (
    "192.0.2.5",
    "2001:db8::5",
    "02:00:00:00:00:05",
    "02:00:00:00:00:01",
)
MANAGEMENT, MIRROR = "enp1s0", "enp5s0"
# The links of the sensor, and the address behind each, in a namespace with the link's name.
PEERS = {
    MANAGEMENT: "192.0.2.1",
    MIRROR: "198.51.100.1",
    "cni0": "10.42.0.2",
    "flannel.1": "10.42.1.2",
    "cilium_host": "10.0.0.2",
    "cilium_vxlan": "10.0.1.2",
    "lxc0123": "10.0.0.3",
}


def enter(namespace: str) -> None:
    with Path("/run/netns", namespace).open() as file:
        if ctypes.CDLL(None).setns(file.fileno(), 0) != 0:
            sys.exit(f"cannot enter the namespace {namespace}")


def shell(script: str) -> None:
    subprocess.run(["bash", "-ec", script], check=True)


def on_sensor(script: str, stdin: str = "") -> None:
    enter("sensor")
    subprocess.run(
        ["chroot", USERLAND, "bash", "-ec", script], input=stdin, text=True, check=True
    )


def make_network() -> None:
    # The network namespaces end with this process.
    if ctypes.CDLL(None).unshare(CLONE_NEWNS) != 0:
        sys.exit("cannot make a mount namespace; run this as root")
    shell("mount --make-rprivate /; mount -t tmpfs none /run; ip netns add sensor")
    enter("sensor")
    shell(
        "echo 0 | tee /proc/sys/net/ipv4/conf/{all,default}/rp_filter >/dev/null; ip link set lo up"
    )
    for index, (link, address) in enumerate(PEERS.items()):
        shell(f"""
            ip netns add {link}
            ip link add {link} address {NODE_MAC} up type veth peer eth0 address {PEER_MAC} netns {link}
            ip -n {link} link set eth0 up
            ip -n {link} address add {address}/32 dev eth0
            ip -n {link} address add 2001:db8::1:{index}/64 dev eth0 nodad
            ip -n {link} route add default dev eth0
            for node in {NODE} {NODE6}; do ip -n {link} neighbour add $node lladdr {NODE_MAC} dev eth0; done
        """)
    shell(f"""
        ip address add {NODE}/24 dev {MANAGEMENT}
        ip address add {NODE6}/64 dev {MANAGEMENT} nodad
        ip neighbour add 2001:db8::1:0 lladdr {PEER_MAC} dev {MANAGEMENT}
        ip route add default via {PEERS[MANAGEMENT]}
        ip route add 10.42.0.0/24 dev cni0
        ip route add 10.42.1.0/24 dev flannel.1
        ip route add 10.0.0.0/16 dev cilium_host
        ip netns exec sensor bash nixos-modules/mirror-interface.sh {MIRROR} >/dev/null 2>&1
    """)


def arrives(
    link: str, kind: socket.SocketKind, address: str, port: int, seconds: float
) -> bool:
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    enter("sensor")
    with socket.socket(family, kind) as server:
        server.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        server.bind((address, port))
        enter(link)
        with socket.socket(family, kind | socket.SOCK_NONBLOCK) as client:
            if kind == TCP:
                server.listen()
                client.connect_ex((address, port))
            else:
                client.sendto(b"test", (address, port))
            return bool(select.select([server], [], [], seconds)[0])


failures: list[str] = []


def expect(
    what: str, link: str, kind: socket.SocketKind, *ports: int, is_open: bool = True
) -> None:
    for address in [NODE, NODE6] if link in (MANAGEMENT, MIRROR) else [NODE]:
        failures.extend(
            f"{what}: port {port} of {address} is {'closed' if is_open else 'open'} from {link}"
            for port in ports
            if arrives(link, kind, address, port, 1.5 if is_open else 0.05) != is_open
        )


def test_image(name: str) -> None:
    start = Path(SCRIPTS, name).read_text()
    on_sensor(start)
    expect("SSH", MANAGEMENT, TCP, 22)
    expect("other ports", MANAGEMENT, TCP, 53, 9100, is_open=False)
    for link in ("cni0", "flannel.1"):
        expect("a pod of flannel", link, TCP, 6443, 10250)
        expect("a pod of flannel", link, UDP, 53)

    rules = Path("crates/node/appliance/tests/data/ports.rules").read_text()
    for program in ("iptables", "ip6tables"):
        on_sensor(f"{program}-restore --wait --noflush", rules)
    for what in ("trawl.json", "trawl.json after a reload"):
        expect(what, MANAGEMENT, TCP, 9100)
        expect(what, MANAGEMENT, UDP, 51820, 51821)
        expect(what, MANAGEMENT, UDP, 9100, 51822, is_open=False)
        on_sensor(start)
    expect("mirrored traffic", MIRROR, UDP, 8472, 51820, is_open=False)
    on_sensor("iptables -F trawl-ports; ip6tables -F trawl-ports")


def main() -> None:
    make_network()
    test_image("embedded")
    expect("the API server and the gateway", MANAGEMENT, TCP, 6443, 30443)
    expect("an embedded node", MANAGEMENT, TCP, 4244, 10250, is_open=False)
    expect("an embedded node", MANAGEMENT, UDP, 8472, is_open=False)

    test_image("join")
    expect(
        "the kubelet, Cilium's health check and Hubble",
        MANAGEMENT,
        TCP,
        10250,
        4240,
        4244,
    )
    expect("VXLAN, Geneve and WireGuard", MANAGEMENT, UDP, 8472, 6081, 51871)
    # The way back needs Cilium's programs, so these are datagrams.
    for link in ("cilium_host", "cilium_vxlan", "lxc0123"):
        expect("a pod of Cilium", link, UDP, 53)
    sys.exit("\n".join(failures) or None)


if __name__ == "__main__":
    main()
