#!/usr/bin/env python3
"""github_api.py CERTS TOKEN: stands in for GitHub on 127.0.0.1, with HTTPS, for the real gh and buildah.

It has the releases of one repository, their downloads, and a container registry. It writes its port to ./port,
and keeps these files in the current directory:

    releases.json   the releases; a test may write it between requests
    requests        a line "METHOD PATH" for each request
    refuse          if a test writes a regular expression here, requests whose line matches get status 403
    store/          the uploaded files, blobs and manifests
"""
import base64
import hashlib
import http.server
import json
import os
import re
import ssl
import sys
import threading
import urllib.parse
import uuid
from pathlib import Path

CERTS, TOKEN = sys.argv[1:]
PAGE_SIZE = 2  # releases on one page of the list, so that a client must follow the links
REQUEST_LOCK = threading.Lock()


def path_of(*names):
    return Path("store", urllib.parse.quote("/".join(map(str, names)), safe=""))


def digest_of(data):
    return "sha256:" + hashlib.sha256(data).hexdigest()


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, *_):
        pass

    def read_body(self):
        if self.headers["Transfer-Encoding"] != "chunked":
            return self.rfile.read(int(self.headers["Content-Length"] or 0))
        body = b""
        while size := int(self.rfile.readline(), 16):
            body += self.rfile.read(size + 2)[:-2]
        self.rfile.readline()
        return body

    def has_token(self):
        kind, _, value = (self.headers["Authorization"] or "").partition(" ")
        return (base64.b64decode(value).decode().partition(":")[2] if kind == "Basic" else value) == TOKEN

    def serve(self):
        url = urllib.parse.urlsplit(self.path)
        self.body, self.query = self.read_body(), dict(urllib.parse.parse_qsl(url.query))
        self.home = "https://" + self.headers["Host"]
        with REQUEST_LOCK:
            self.releases = json.loads(Path("releases.json").read_text())
            status, body, headers = self.route(urllib.parse.unquote(url.path))
            Path("releases.json").write_text(json.dumps(self.releases))
        if not isinstance(body, bytes):
            body, headers = json.dumps(body).encode(), {"Content-Type": "application/json", **headers}
        self.send_response(status)
        for name, value in {"Content-Length": len(body), **headers}.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    do_GET = do_HEAD = do_POST = do_PUT = do_PATCH = do_DELETE = serve

    def route(self, path):
        line = f"{self.command} {path} {self.query.get('name', '')}".rstrip()
        with open("requests", "a") as log:
            print(line, file=log)
        if os.path.exists("refuse") and re.search(Path("refuse").read_text().strip(), line):
            return 403, {"message": "refused by the test"}, {}
        is_public = "/download/" in path or (path.startswith("/v2/") and path != "/v2/" and
                                             self.command in ("GET", "HEAD"))
        if not is_public and not self.has_token():
            return 401, {"message": "Bad credentials"}, {"WWW-Authenticate": 'Basic realm="test"'}
        releases = "/api/v3/repos/[^/]+/[^/]+/releases"
        for pattern, action in (
                (f"GET {releases}", self.list_releases), (f"POST {releases}", self.create_release),
                (f"GET {releases}/tags/(.+)", self.release_by_tag),
                (f"(GET|PATCH|DELETE) {releases}/(\\d+)", self.release_by_id),
                ("POST /uploads/(\\d+)", self.upload_asset), ("POST /api/graphql", self.graphql),
                ("GET /[^/]+/[^/]+/releases/download/([^/]+)/(.+)", self.download),
                ("GET /v2/", lambda: (200, {}, {})),
                ("(POST|PATCH|PUT) /v2/(.+)/blobs/uploads/(.*)", self.upload_blob),
                ("(GET|HEAD|PUT) /v2/(.+)/(blobs|manifests)/(.+)", self.blob_or_manifest)):
            if (match := re.fullmatch(pattern, f"{self.command} {path}")) and (answer := action(*match.groups())):
                return answer
        return 404, {"message": "Not Found"}, {}

    def find_release(self, **wanted):
        return next((release for release in self.releases if wanted.items() <= release.items()), None)

    def list_releases(self):
        page = int(self.query.get("page", 1))
        link = f'<{self.home}{self.path.partition("?")[0]}?page={page + 1}>; rel="next"'
        more = {"Link": link} if page * PAGE_SIZE < len(self.releases) else {}
        return 200, self.releases[(page - 1) * PAGE_SIZE:page * PAGE_SIZE], more

    def create_release(self):
        number = max((release.get("id", 0) for release in self.releases), default=0) + 1
        self.releases.append({
            **json.loads(self.body), "id": number, "assets": [], "html_url": f"{self.home}/releases/{number}",
            "url": f"{self.home}{self.path}/{number}", "upload_url": f"{self.home}/uploads/{number}{{?name,label}}"})
        return 201, self.releases[-1], {}

    def release_by_tag(self, tag):
        release = self.find_release(tag_name=tag, draft=False)  # as on GitHub, this finds no draft
        return release and (200, release, {})

    def release_by_id(self, method, number):
        release = self.find_release(id=int(number))
        if release and method == "DELETE":
            self.releases.remove(release)
            return 204, b"", {}
        if release and method == "PATCH":
            release.update(json.loads(self.body))
        return release and (200, release, {})

    def upload_asset(self, number):
        asset = {"name": self.query["name"], "state": "uploaded", "size": len(self.body)}
        path_of(number, asset["name"]).write_bytes(self.body)
        self.find_release(id=int(number))["assets"].append(asset)
        return 201, asset, {}

    def download(self, tag, name):
        release = self.find_release(tag_name=tag, draft=False)
        if release and path_of(release["id"], name).exists():
            return 200, path_of(release["id"], name).read_bytes(), {}

    def graphql(self):
        """gh asks here whether a tag exists, and for the draft of a tag."""
        request = json.loads(self.body)
        if "ref(" in request["query"]:
            return 200, {"data": {"repository": {"ref": {"id": "tag"}}}}, {}
        release = self.find_release(tag_name=request["variables"]["tagName"])
        found = release and {"databaseId": release["id"], "isDraft": release["draft"]}
        return 200, {"data": {"repository": {"release": found}}}, {}

    def upload_blob(self, method, name, upload):
        upload = upload or uuid.uuid4().hex
        with path_of(upload).open("ab") as blob:
            blob.write(self.body)
        if method != "PUT":
            return 202, b"", {"Location": f"/v2/{name}/blobs/uploads/{upload}"}
        path_of(upload).rename(path_of(name, "blobs", digest_of(path_of(upload).read_bytes())))
        return 201, b"", {}

    def blob_or_manifest(self, method, name, kind, reference):
        if method == "PUT":
            for each in reference, digest_of(self.body):
                path_of(name, kind, each).write_bytes(self.body)
                path_of(name, kind, each, "type").write_text(self.headers["Content-Type"])
            return 201, b"", {"Docker-Content-Digest": digest_of(self.body)}
        if path_of(name, kind, reference).exists():
            data = path_of(name, kind, reference).read_bytes()
            form = path_of(name, kind, reference, "type").read_text() if kind == "manifests" else "binary/octet-stream"
            return 200, data, {"Content-Type": form, "Docker-Content-Digest": digest_of(data)}


os.mkdir("store")
Path("releases.json").write_text("[]")
Path("requests").touch()
server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(f"{CERTS}/server.crt", f"{CERTS}/server.key")
server.socket = context.wrap_socket(server.socket, server_side=True)
Path("port.new").write_text(str(server.server_port))
os.rename("port.new", "port")
server.serve_forever()
