"""The servers that an appliance talks to."""

import socket
import ssl
import struct
import subprocess
import threading
import time
from http.server import BaseHTTPRequestHandler, SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from node import run


class Server(ThreadingHTTPServer):
    def start(self):
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def handle_error(self, *_):
        """Clients lose their power."""


class Updates(Server):
    """Serves `directory` as /updates/. The download of a file that ends in `stall_suffix` stops after its `STALL_BYTES`, and sets `stalled`."""

    STALL_BYTES = {".store": 50 << 20, ".efi": 8 << 20}
    directory = stall_suffix = None
    # The header that a proxy has added to the last request.
    via = ""
    stalled = threading.Event()

    def __init__(self, address):
        super().__init__((address, 80), self.Handler)

    class Handler(SimpleHTTPRequestHandler):
        def translate_path(self, path):
            return str(self.server.directory / path.removeprefix("/updates/"))

        def copyfile(self, source, output):
            self.server.via = self.headers.get("Via", "")
            if not (self.server.stall_suffix and self.path.endswith(self.server.stall_suffix)):
                return super().copyfile(source, output)
            output.write(source.read(self.server.STALL_BYTES[self.server.stall_suffix]))
            self.server.stalled.set()
            threading.Event().wait()

        def log_message(self, *_):
            pass


def start_proxy(address: str, directory: Path) -> str:
    """Runs tinyproxy until the test ends, and returns its URL."""
    path = directory / "tinyproxy.conf"
    path.write_text(f"Listen {address}\nPort 3128\nLogLevel Critical\n")
    subprocess.Popen(["setpriv", "--pdeathsig=KILL", "tinyproxy", "-d", "-c", path])
    return f"http://{address}:3128"


class K3s(Server):
    """Refuses every token, as a k3s server refuses a wrong one."""

    def __init__(self, address, directory):
        super().__init__((address, 6443), self.Handler)
        key, ca, certificate = directory / "k3s.key", directory / "ca.crt", directory / "k3s.crt"
        request = ["openssl", "req", "-x509", "-key", key, "-subj"]
        run("openssl", "ecparam", "-name", "prime256v1", "-genkey", "-noout", "-out", key)
        run(*request, "/CN=ca", "-out", ca)
        extensions = ["-addext", "basicConstraints=CA:FALSE", "-addext", f"subjectAltName=IP:{address}"]
        run(*request, "/CN=k3s", "-CA", ca, "-CAkey", key, *extensions, "-out", certificate)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(certificate, key)
        self.socket = context.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        self.ca = ca.read_bytes()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            if self.path == "/cacerts":
                status, body = 200, self.server.ca
            else:
                status, body = 401, b""
            self.send_response(status)
            self.send_header("Content-Length", len(body))
            self.end_headers()
            self.wfile.write(body)

        def log_message(self, *_):
            pass


class Time:
    """Tells the time of this machine by SNTP (RFC 4330)."""

    SECONDS_FROM_1900 = 2208988800

    def __init__(self, address: str) -> None:
        self.socket = socket.socket(type=socket.SOCK_DGRAM)
        self.socket.bind((address, 123))

    def start(self) -> None:
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self) -> None:
        while True:
            request, client = self.socket.recvfrom(512)
            now = int((time.time() + self.SECONDS_FROM_1900) * 2**32) % 2**64
            self.socket.sendto(struct.pack("!BBbb8x4sQ8sQQ", 0x24, 1, 6, -20, b"LOCL", now, request[40:48], now, now), client)
