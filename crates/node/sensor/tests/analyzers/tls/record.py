"""Writes tls12.txt and tls13.txt. Needs a Python with OpenSSL 3.5, whose hellos carry a post-quantum key.

Each line has a sender, and in hex what it sends at once. The answer ends where the cut of encrypted bulk begins.
Usage: record.py CHAIN KEY, with a chain of three certificates and about 4.5 kB.
"""

import ssl
import sys
from contextlib import suppress

UNCUT_BYTES = 3 * 1448


def record(version: ssl.TLSVersion) -> str:
    server_context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server_context.load_cert_chain(sys.argv[1], sys.argv[2])
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    context.maximum_version = version
    context.set_alpn_protocols(["h2", "http/1.1"])
    to_client, from_client, to_server, from_server = (ssl.MemoryBIO() for _ in range(4))
    client = context.wrap_bio(to_client, from_client, server_hostname="w00.example.com")
    server = server_context.wrap_bio(to_server, from_server, server_side=True)
    lines = []
    for name, end, output, peer in 2 * [
        ("client", client, from_client, to_server),
        ("server", server, from_server, to_client),
    ]:
        with suppress(ssl.SSLWantReadError):
            end.do_handshake()
        flight = output.read()
        peer.write(flight)
        lines.append(f"{name} {flight.hex()}\n")
    client.do_handshake()
    client.write(bytes(600))
    server.write(bytes(60_000))
    lines.append(f"client {from_client.read().hex()}\n")
    lines.append(f"server {from_server.read(UNCUT_BYTES).hex()}\n")
    return "".join(lines)


for number, tls in ((12, ssl.TLSVersion.TLSv1_2), (13, ssl.TLSVersion.TLSv1_3)):
    with open(f"tls{number}.txt", "w", encoding="ascii") as file:
        file.write(record(tls))
