"""grpc-go's error texts for unknown methods. Clients display them, and some match on them."""

from etcdcore.rpc.calls import MethodTable


def unknown_path_text(table: MethodTable, path: str) -> str:
    """Returns the error text for a path that names no known method. Source: grpc-go server.go, handleStream."""
    if not path.startswith("/") or "/" not in path[1:]:
        return f"malformed method name: {_quoted(path)}"
    service, _, method = path[1:].rpartition("/")
    prefix = f"/{service}/"
    if any(known.startswith(prefix) for known in table.methods):
        return f"unknown method {method} for service {service}"
    return f"unknown service {service}"


def _quoted(text: str) -> str:
    return '"' + text.replace("\\", "\\\\").replace('"', '\\"') + '"'
