"""The pages `/version` and `/debug/vars`, and error and redirect responses in the wording of Go's net/http."""

import gc
import html
import json
import resource
import sys
from typing import Final

from etcdcore.config.flags.table import MASKER
from etcdcore.config.settings import ETCD_VERSION
from etcdcore.rpc.http import HttpRequest, HttpResponse
from etcdcore.web.status import ServerStatus

TEXT: Final = "text/plain; charset=utf-8"


def plain_error(status: int, text: str) -> HttpResponse:
    """Returns a plain-text error response like that of Go's http.Error."""
    return HttpResponse(status, {"Content-Type": TEXT, "X-Content-Type-Options": "nosniff"}, f"{text}\n".encode())


def method_not_allowed() -> HttpResponse:
    error = plain_error(405, "Method Not Allowed")
    return HttpResponse(405, {**error.headers, "Allow": "GET"}, error.body)


def not_found() -> HttpResponse:
    return plain_error(404, "404 page not found")


def redirect(request: HttpRequest, target: str) -> HttpResponse:
    """Returns a 307 redirect like that of Go's http.Redirect, with an HTML body for GET and HEAD."""
    if request.method not in ("GET", "HEAD"):
        return HttpResponse(307, {"Location": target})
    headers = {"Location": target, "Content-Type": "text/html; charset=utf-8"}
    return HttpResponse(307, headers, f'<a href="{html.escape(target)}">Temporary Redirect</a>.\n\n'.encode())


def version(request: HttpRequest, status: ServerStatus) -> HttpResponse:
    if request.method != "GET":
        return method_not_allowed()
    cluster, storage = status.versions()
    versions = {
        "etcdserver": ETCD_VERSION,
        "etcdcluster": cluster or "not_decided",
        "storage": storage or "unknown",
    }
    body = json.dumps(versions, separators=(",", ":")).encode()
    return HttpResponse(200, {"Content-Type": "application/json"}, body)


def variables(request: HttpRequest) -> HttpResponse:
    """Serves `/debug/vars`. Python's memory statistics replace Go's under the key `memstats`."""
    if request.method != "GET":
        return method_not_allowed()
    usage = resource.getrusage(resource.RUSAGE_SELF)
    values = {
        "cmdline": MASKER.arguments(sys.argv),
        "file_descriptor_limit": resource.getrlimit(resource.RLIMIT_NOFILE)[0],
        "memstats": {"PeakResidentBytes": usage.ru_maxrss * 1024, "Collections": gc.get_stats()},
    }
    lines = ",\n".join(f"{json.dumps(name)}: {json.dumps(value)}" for name, value in values.items())
    return HttpResponse(200, {"Content-Type": "application/json; charset=utf-8"}, f"{{\n{lines}\n}}\n".encode())
