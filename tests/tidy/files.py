"""Lists the text files that the project's authors write. It works without git, so also in a source archive."""

from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
FOLDERS = ("zkbridge", "etcdcore", "tests", "integration", "docs", "docker", "proto/zkbridge", ".ci", ".github")
SUFFIXES = {".py", ".md", ".toml", ".yml", ".yaml", ".sh", ".c", ".h", ".go", ".java", ".proto", ".cfg", ".service"}
NAMES = {"Makefile", "Dockerfile", "run"}
GENERATED = ("*_pb2.py", "zkbridge/jute/records.py")


def text_files():
    paths = [*ROOT.iterdir(), *(path for folder in FOLDERS for path in (ROOT / folder).rglob("*"))]
    written = (path for path in paths if path.is_file() and (path.suffix in SUFFIXES or path.name in NAMES))
    return sorted(path for path in written if not any(map(path.match, GENERATED)))
