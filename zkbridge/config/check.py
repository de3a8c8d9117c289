"""Builds the report of `zkbridge config check`, which shows the effect of each zoo.cfg line and JVM flag."""

import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from etcdcore.masking import mask_text
from zkbridge.config.launch.image_variables import AskedRestriction
from zkbridge.config.load import Config, ConfigError, build_config, read_settings
from zkbridge.config.table.flags import FLAG_BY_ZOO_KEY
from zkbridge.config.table.key import Outcome
from zkbridge.config.zoo_cfg import HAS_NO_EFFECT, Entry, ZooCfg
from zkbridge.config.zoo_cfg_files import read_my_id

__all__ = ["Report", "check_config", "report_of"]

_WIDTH_MAX = 44
"""The maximum width of the report's column of input lines, so that one long line does not widen every row."""


@dataclass(frozen=True, slots=True)
class Line:
    """One row of the `config check` report: a zoo.cfg line or JVM flag, how the server treats it, and why.

    For a JVM flag, `origin` names the variable or script that set the flag.
    """

    number: int
    text: str
    outcome: Outcome
    reason: str
    origin: str = ""


@dataclass(frozen=True, slots=True)
class Report:
    """The result of checking a zoo.cfg.

    `config` is None if the server would not start. `further` holds the messages that belong to no single line.
    """

    path: str
    lines: tuple[Line, ...]
    further: tuple[str, ...]
    config: Config | None

    def text(self, refusal: str = "") -> str:
        """Formats the report. `refusal` is an error in another file, such as a key store, that prevents startup."""
        width = min(max((len(line.text) for line in self.lines), default=0), _WIDTH_MAX)
        rows = [self.path]
        origin = ""
        for line in self.lines:
            if line.origin != origin:
                origin = line.origin
                rows.append(origin)
            rows.append(f"{line.number or '':5}  {line.text:{width}}  {line.outcome.value:9}  {line.reason}")
        rows += [f"       {mask_text(text)}" for text in (*self.further, refusal) if text]
        rows.append(
            "A server would not start with it." if self.config is None or refusal else mask_text(_start(self.config))
        )
        # A variable may hold bytes that are not UTF-8.
        return "\n".join(rows).encode(errors="backslashreplace").decode()


def check_config(path: str, flags: Mapping[str, str | None], environment: Mapping[str, str] = os.environ) -> Report:
    """Checks a zoo.cfg as `zkbridge serve` would with these flags. Raises ConfigError if a file cannot be read."""
    zoo_cfg, asked = read_settings(path, environment)
    return report_of(zoo_cfg, path, flags, read_my_id(flags.get("data_dir"), zoo_cfg), asked)


def report_of(
    zoo_cfg: ZooCfg,
    path: str,
    flags: Mapping[str, str | None],
    my_id: int | None,
    asked: Sequence[AskedRestriction] = (),
) -> Report:
    """Builds the report for a zoo.cfg that is already parsed."""
    config: Config | None = None
    errors: list[str] = []
    try:
        config = build_config(flags, zoo_cfg, path, my_id, asked)
    except ConfigError as error:
        errors = str(error).splitlines()
    reasons, further = _by_key(errors, zoo_cfg, path)
    warnings, _ = _by_key(config.warnings if config else (), zoo_cfg, path)
    further += [text for text in (*zoo_cfg.launch_warnings, *zoo_cfg.launch_notes) if text not in further]
    overridden = _overridden(flags)
    entries = sorted(zoo_cfg.entries, key=lambda entry: bool(entry.origin))
    lines = [_line(entry, zoo_cfg, reasons, warnings, overridden) for entry in entries]
    return Report(path, tuple(lines), tuple(further), config)


def _by_key(messages: Sequence[str], zoo_cfg: ZooCfg, path: str) -> tuple[dict[str, str], list[str]]:
    """Groups error or warning messages by the zoo.cfg key that they are about.

    Returns a map from each key to its first message, without the `file: key:` prefix, and a list of all other messages.
    """
    origins = {path, *(entry.origin for entry in zoo_cfg.entries)}
    names = {name for entry in zoo_cfg.entries for name in (entry.shown_key, entry.name)}
    reasons: dict[str, str] = {}
    others: list[str] = []
    for message in messages:
        text = message.removeprefix(f"{path}: ")
        origin, _, rest = text.partition(": ")
        name, _, reason = (rest if origin in origins else text).partition(": ")
        if name in names and name not in reasons:
            reasons[name] = reason
        else:
            others.append(text)
    return reasons, others


def _line(
    entry: Entry,
    zoo_cfg: ZooCfg,
    reasons: Mapping[str, str],
    warnings: Mapping[str, str],
    overridden: Mapping[str, str],
) -> Line:
    text = f"{'-D' if entry.origin else ''}{entry.shown_key}={entry.shown_value}"
    outcome, reason = _outcome(entry, zoo_cfg.winners[entry.name], reasons, warnings, overridden)
    return Line(
        entry.line, text, outcome, mask_text(reason.replace(repr(entry.value), repr(entry.shown_value))), entry.origin
    )


def _outcome(
    entry: Entry, winner: Entry, reasons: Mapping[str, str], warnings: Mapping[str, str], overridden: Mapping[str, str]
) -> tuple[Outcome, str]:
    reason = reasons.get(entry.shown_key) or reasons.get(entry.name)
    if entry.key is None:
        return Outcome.NO_EFFECT, entry.warning
    if winner.origin != entry.origin:
        return Outcome.NO_EFFECT, f"{winner.origin or f'line {winner.line} of the file'} overrides it"
    if replace(winner, refusal=entry.refusal) != entry:
        return Outcome.NO_EFFECT, "a later flag overrides it" if entry.origin else f"line {winner.line} overrides it"
    if reason is not None:
        return Outcome.REFUSED, reason
    if entry.name in overridden:
        return Outcome.NO_EFFECT, f"{overridden[entry.name]} overrides it"
    warning = entry.warning or warnings.get(entry.name) or warnings.get(entry.shown_key, "")
    if HAS_NO_EFFECT in warning:
        return Outcome.IGNORED, warning
    if entry.key.outcome in (Outcome.REFUSED, Outcome.IGNORED):  # The value requests nothing that is missing.
        return Outcome.WORKS, "The server already behaves this way."
    return entry.key.outcome, warning or entry.key.text


def _overridden(flags: Mapping[str, str | None]) -> dict[str, str]:
    """Maps each zoo.cfg key that is overridden by one of `flags` to a text such as `--flag (or VARIABLE)`."""
    return {
        zoo_key: f"--{flag.name} (or {flag.variable})"
        for zoo_key, flag in FLAG_BY_ZOO_KEY.items()
        if flags.get(flag.key) is not None
    }


def _start(config: Config) -> str:
    """Returns the report's last line, which gives the ports, role and data directory that the server would have."""
    ensemble = config.ensemble
    others = 0 if ensemble is None else len({part.partition("=")[0] for part in ensemble.initial_cluster.split(",")})
    mode = "standalone" if ensemble is None else "leader" if others == 1 else f"one of {others} members"
    parts = [] if config.client_port is None else [f"clients at {config.client_host or '*'}:{config.client_port}"]
    if config.tls is not None:
        port = config.tls.port
        parts.append("with or without TLS" if port is None else f"with TLS at {config.tls.host or '*'}:{port}")
    parts.append(f"mode {mode}")
    parts.append(f"data in {Path(config.data_dir)}")
    if config.etcd_addr:
        parts.append(f"etcd's API at {config.etcd_addr}")
    if config.admin is not None:
        parts.append(f"AdminServer at {config.admin.host or '*'}:{config.admin.port}")
    if config.metrics is not None:
        parts.append(f"metrics at {config.metrics.host or '*'}:{config.metrics.port}")
    return f"A server would start with it: {', '.join(parts)}."
