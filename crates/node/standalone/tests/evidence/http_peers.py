"""Serves HTTP, or runs one client for each argument ADDRESS,CONNECTION,PART."""

import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

SERVER = "192.0.2.1"
# Longer than the default preTrigger.
SECONDS = 12
# What follows the mark in a body: pieces, bytes of each, and the pause before each.
FILLERS = {"slow": (SECONDS, 100, 1.0), "bulk": (100, 30_000, 0.02)}


def body(mark: str, connection: str) -> tuple[str, Iterator[bytes]]:
    """Return the Content-Length and the pieces."""
    count, size, pause = FILLERS.get(connection, (0, 0, 0.0))

    def pieces() -> Iterator[bytes]:
        yield mark.encode()
        for _ in range(count):
            time.sleep(pause)
            yield b"." * size

    return str(len(mark) + count * size), pieces()


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_POST(self) -> None:
        self.rfile.read(int(self.headers["Content-Length"]))
        _, connection, part, _ = self.path.split("/")
        mark = f"MARK-{connection}-{part}" if part == "response" else "ok"
        length, pieces = body(mark, "short" if part == "request" else connection)
        self.send_response(200)
        self.send_header("Content-Length", length)
        self.end_headers()
        self.wfile.writelines(pieces)


class Server(ThreadingHTTPServer):
    request_queue_size = 64


def exchange(address: str, connection: str, part: str) -> None:
    marks = {"uri": "-", "header": "-", "request": "-"}
    marks[part] = f"MARK-{connection}-{part}"
    client = HTTPConnection(SERVER, timeout=60, source_address=(address, 0))
    upload = connection if part == "request" else "short"
    length, pieces = body(marks["request"], upload)
    headers = {"Content-Length": length, "X-Note": marks["header"]}
    client.request("POST", f"/{connection}/{part}/{marks['uri']}", pieces, headers)
    client.getresponse().read()
    if connection == "idle":
        time.sleep(SECONDS)
    client.close()


def run(case: str) -> None:
    address, connection, part = case.split(",")
    if connection == "bulk":
        # Another flow between the same hosts, which alone would fill the file.
        exchange(address, connection, "none")
    exchange(address, connection, part)


if sys.argv[1:]:
    with ThreadPoolExecutor(len(sys.argv)) as pool:
        list(pool.map(run, sys.argv[1:]))
else:
    server = Server((SERVER, 80), Handler)
    print("serving HTTP", flush=True)
    server.serve_forever()
