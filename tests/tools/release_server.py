#!/usr/bin/env python3
"""The downloads of GitHub's releases, on loopback.

    release_server.py FOLDER

Serves the files below FOLDER. Like GitHub, it redirects each request to another server, which is a second port here.
If there is a file NAME.cut beside NAME, the connection ends after half of NAME. If there is a file NAME.busy, the
answer is status 503, and that file is removed. Writes its URL to ./url, and each request with its headers to
./requests.
"""
import http.server
import pathlib
import sys
import threading


class Handler(http.server.BaseHTTPRequestHandler):
    def log_message(self, *_):
        pass

    def answer(self, status, headers=(), body=b""):
        with open("requests", "a") as log:
            print(self.requestline, self.headers, sep="\n", file=log)
        self.send_response(status)
        for header in headers or [("Content-Length", "0")]:
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(body)


class RedirectHandler(Handler):
    def do_GET(self):
        location = f"http://127.0.0.1:{file_server.server_port}{self.path}"
        self.answer(302, [("Location", location), ("Content-Length", "0")])


class FileHandler(Handler):
    def do_GET(self):
        file, cut, busy = (pathlib.Path(sys.argv[1] + self.path + end) for end in ("", ".cut", ".busy"))
        if busy.exists():
            busy.unlink()
            self.answer(503)
        elif file.is_file():
            body = file.read_bytes()
            self.answer(200, [("Content-Length", str(len(body)))], body[:len(body) // 2] if cut.exists() else body)
        else:
            self.answer(404)


redirect_server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), RedirectHandler)
file_server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), FileHandler)
threading.Thread(target=file_server.serve_forever, daemon=True).start()
pathlib.Path("url").write_text(f"http://127.0.0.1:{redirect_server.server_port}\n")
redirect_server.serve_forever()
