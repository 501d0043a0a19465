"""Stand-ins for GitHub's releases and for a NuGet feed, for PublishingTests.

publishing-hosts.py PORT DIRECTORY

DIRECTORY has the files host.crt and host.key. The release is written to release.json, and each request to requests.log.
While the file "fault" holds a part of a file's name, the upload of that file fails. While the file "reserved" holds a
package's name, the feed answers its push with a conflict.
"""
import email
import io
import json
import re
import ssl
import sys
import zipfile
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

PORT, DIRECTORY = int(sys.argv[1]), Path(sys.argv[2])
BASE = f"https://127.0.0.1:{PORT}"
RELEASES = "/api/repos/Owner/project/releases"
release, assets, packages = {}, {}, {}


def is_named_in(file, name):
    return (DIRECTORY / file).exists() and (DIRECTORY / file).read_text() in name


def save(changes):
    release.update(changes)
    (DIRECTORY / "release.json").write_text(json.dumps(release))
    return release


def upload(name, content):
    if name in assets:
        return 422, {"message": "already_exists"}
    assets[name] = None if is_named_in("fault", name) else content
    return (502, {}) if assets[name] is None else (201, {})


def api(method, path, query, headers, body):
    if headers["Authorization"] != "Bearer api-token":
        return 401, {}
    match method, path.split("/")[1:]:
        case "GET", []:
            return 200, [*([release] if release else []), {"tag_name": "v0.1.0"}]
        case "POST", [] if not release:
            url = f"{BASE}{RELEASES}/1"
            return 201, save({**json.loads(body), "url": url, "upload_url": url + "/assets{?name,label}"})
        case "PATCH", ["1"]:
            return 200, save(json.loads(body))
        case "GET", ["1", "assets"]:
            return 200, [{"name": name, "url": f"{BASE}{RELEASES}/assets/{name}",
                          "state": "starter" if content is None else "uploaded"} for name, content in assets.items()]
        case "POST", ["1", "assets"]:
            return upload(query["name"][0], body)
        case "GET", ["assets", name] if headers["Accept"] == "application/octet-stream":
            return 200, assets[name]
        case "DELETE", ["assets", name]:
            del assets[name]
            return 204, b""
    return 404, {}


def push(headers, body):
    if headers["X-NuGet-ApiKey"] != "feed-key":
        return 403, {}
    form = email.message_from_bytes(f"Content-Type: {headers['Content-Type']}\r\n\r\n".encode() + body)
    content = form.get_payload(0).get_payload(decode=True)
    with zipfile.ZipFile(io.BytesIO(content)) as package:
        manifest = package.read(next(name for name in package.namelist() if name.endswith(".nuspec"))).decode()
    name, version = (re.search(f"<{field}>(.*?)<", manifest)[1] for field in ("id", "version"))
    if name.lower() in packages or is_named_in("reserved", name):
        return 409, {}
    packages[name.lower()] = version, content
    return 201, {}


def feed(method, path, headers, body):
    match method, path.strip("/").split("/")[1:]:
        case "GET", ["index.json"]:
            kinds = {"PackagePublish/2.0.0": "push", "PackageBaseAddress/3.0.0": "files/",
                     "RegistrationsBaseUrl/3.6.0": "versions/"}
            return 200, {"version": "3.0.0",
                         "resources": [{"@type": kind, "@id": f"{BASE}/feed/{to}"} for kind, to in kinds.items()]}
        case "PUT", ["push"]:
            return push(headers, body)
        case "GET", ["files", name, "index.json"] if name in packages:
            return 200, {"versions": [packages[name][0]]}
        case "GET", ["files", name, version, _] if name in packages and version == packages[name][0]:
            return 200, packages[name][1]
        case "GET", ["versions", name, "index.json"] if name in packages:
            version = packages[name][0]
            leaf = {"catalogEntry": {"id": name, "version": version, "listed": True},
                    "packageContent": f"{BASE}/feed/files/{name}/{version}/{name}.{version}.nupkg"}
            return 200, {"count": 1, "items": [{"lower": version, "upper": version, "count": 1, "items": [leaf]}]}
    return 404, {}


def download(path):
    folder, _, name = path.rpartition("/")
    is_public = release.get("draft") is False and folder == f"/Owner/project/releases/download/{release['tag_name']}"
    return (200, assets[name]) if is_public and name in assets else (404, {})


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def read_body(self):
        if self.headers["Transfer-Encoding"] != "chunked":
            return self.rfile.read(int(self.headers["Content-Length"] or 0))
        chunks = []
        while not chunks or chunks[-1]:
            chunks.append(self.rfile.read(int(self.rfile.readline(), 16)))
            self.rfile.readline()
        return b"".join(chunks)

    def answer(self):
        url, body = urlsplit(self.path), self.read_body()
        if url.path.startswith(RELEASES):
            status, reply = api(self.command, url.path[len(RELEASES):], parse_qs(url.query), self.headers, body)
        elif url.path.startswith("/feed/"):
            status, reply = feed(self.command, url.path, self.headers, body)
        else:
            status, reply = download(url.path)
        content = reply if isinstance(reply, bytes) else json.dumps(reply).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = answer

    def log_message(self, form, *arguments):
        with (DIRECTORY / "requests.log").open("a") as log:
            print(form % arguments, file=log)


context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain(DIRECTORY / "host.crt", DIRECTORY / "host.key")
server = ThreadingHTTPServer(("127.0.0.1", PORT), Handler)
server.socket = context.wrap_socket(server.socket, server_side=True, do_handshake_on_connect=False)
server.serve_forever()
