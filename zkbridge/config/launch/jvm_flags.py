"""Converts the JVM flags of a ZooKeeper server into settings.

Precedence and word splitting are those of ZooKeeper's launch scripts. Sources: ZooKeeper's bin/zkServer.sh, Kafka's
bin/zookeeper-server-start.sh and kafka-run-class.sh, Debian's zookeeper.service, and the manual of the `java` command.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final

from etcdcore.masking import MASK
from etcdcore.text_files import read_text
from zkbridge.config.launch.scripts import SCRIPT_BYTES_MAX, Evaluation, evaluate_scripts
from zkbridge.config.sasl import jaas_path
from zkbridge.config.table.key import Outcome
from zkbridge.config.table.settings import JAAS_CONFIG, JAAS_SECTION
from zkbridge.config.table.zoo_keys import KEY_MASKER, find_key, restrictions_in
from zkbridge.config.zoo_cfg import HAS_NO_EFFECT, PREFIX, Entry, ZooCfg, entry_of, is_about_members, with_properties
from zkbridge.protocol.properties import Property
from zkbridge.sasl.jaas import JaasError, parse_jaas

__all__ = ["VARIABLES", "with_jvm_flags"]

_ZOOKEEPER_VARIABLES: Final = ("SERVER_JVMFLAGS", "JVMFLAGS")
_JVM_VARIABLES: Final = ("JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "_JAVA_OPTIONS")
"""The environment variables that the JVM itself reads, and in which quotes are honored.

All other variables with JVM flags are expanded by a shell, which splits them at every space.
"""
VARIABLES: Final = (
    *_JVM_VARIABLES[:2],
    "JAVA_OPTS",
    "KAFKA_HEAP_OPTS",
    "KAFKA_JVM_PERFORMANCE_OPTS",
    "KAFKA_GC_LOG_OPTS",
    "KAFKA_JMX_OPTS",
    "KAFKA_LOG4J_OPTS",
    "KAFKA_OPTS",
    "EXTRA_ARGS",
    "ZOOKEEPER_SERVER_OPTS",
    "ZOOMAIN",
    *_ZOOKEEPER_VARIABLES,
    _JVM_VARIABLES[2],
)
"""All environment variables that may hold JVM flags. A variable later in this list overrides an earlier one."""
_SCRIPT_VARIABLES: Final = ("JAVA_OPTS", "ZOOKEEPER_SERVER_OPTS", "ZOOMAIN")
"""The variables for JVM flags that ZooKeeper and Kafka take only from a launch script, not from the environment."""
_MAIN_CLASS: Final = re.compile(r"org\.apache\.zookeeper\.server\.[\w.]+")
_ADDRESS_KEYS: Final = ("clientPortAddress", "admin.serverAddress")
_SERVER_PROPERTY: Final = re.compile(r"zookeeper\.(?!ssl\.)[\w.]+")
"""Matches server-only system properties. It excludes `zookeeper.ssl.`, which ZooKeeper's clients also read."""
_JVM_FLAGS: Final = ("-D", "-X", "--add-", "-agent", "-javaagent", "-cp", "-server", "-verbose", "-name", "-loggc")
_OPTIONS_FILE: Final = "-XX:VMOptionsFile="
_FILES_NESTED_MAX: Final = 2
_QUOTED_WORD: Final = re.compile(r"""(?:[^\s'"]|"[^"]*"|'[^']*')+|['"]""", re.ASCII)
_QUOTES: Final = re.compile(r""""([^"]*)"|'([^']*)'""")
_FILE_QUOTES: Final = re.compile(r""""((?:\\.|[^"\\\n])*)"?|'((?:\\.|[^'\\\n])*)'?""", re.DOTALL)
_FILE_WORD: Final = re.compile(rf"""#[^\n]*|((?:[^\s'"#]|{_FILE_QUOTES.pattern})+)""", re.DOTALL | re.ASCII)
_FILE_ESCAPES: Final = {"n": "\n", "r": "\r", "t": "\t", "f": "\f"}


def with_jvm_flags(zoo_cfg: ZooCfg | None, config_path: str | None, environment: Mapping[str, str]) -> ZooCfg:
    """Returns `zoo_cfg` extended by the settings in the JVM flags.

    The flags come from environment variables and from scripts such as java.env. `zoo_cfg` is None if there is no file.
    """
    evaluation = evaluate_scripts(config_path, environment, VARIABLES)
    entries: list[Entry] = []
    notes: list[str] = []
    for variable in VARIABLES:
        is_shared = variable not in _ZOOKEEPER_VARIABLES and not evaluation.is_set_by_script(variable)
        reading = Evaluation(evaluation.stages)
        words = list(_words(reading, variable))
        found, unused = _entries(reading, variable, words)
        if is_shared and not _is_for_server(evaluation.stages[-1][1][variable], found):
            reading.tolerate()
            found = [tolerated for entry in found if (tolerated := _tolerated(entry)) is not None]
        if is_shared and (zoo_cfg is None or variable in _SCRIPT_VARIABLES):
            found = [_restriction_only(entry, has_file=zoo_cfg is not None) for entry in found]
        evaluation.problems += reading.problems
        entries += found
        if unused:
            notes.append(f"{variable}: {' '.join(unused)}: no effect here: there is no JVM")
    _report_unreached(evaluation, entries)
    settings = with_properties(zoo_cfg, entries).settings
    merged = with_properties(zoo_cfg, [_without_client_jaas(entry, settings) for entry in entries])
    return replace(
        merged,
        launch_refusals=evaluation.refusals,
        launch_warnings=evaluation.warnings,
        launch_notes=tuple(notes),
    )


def _is_for_server(text: str, entries: Sequence[Entry]) -> bool:
    """Returns True if an environment variable holds a JVM flag that restricts access to a ZooKeeper server.

    `text` is the variable's value, and `entries` are the flags parsed from that value. The `zookeeper.ssl.` properties
    do not count, because ZooKeeper's clients read them too.
    """
    names = _SERVER_PROPERTY.findall(" ".join((text, *(entry.written for entry in entries))))
    return bool(restrictions_in(" ".join(names)))


def _tolerated(entry: Entry) -> Entry | None:
    """Returns the entry to use for a JVM flag that may be meant for another Java program, or None to drop the flag.

    - A flag with the prefix `zookeeper.` is returned unchanged.
    - A flag that lacks this prefix although ZooKeeper requires it is dropped.
    - A flag that needs no prefix, such as -Djute.maxbuffer, is marked as ignored if its value is invalid. Another
      program's flag must not prevent startup.
    """
    if entry.key is None or entry.written.startswith(PREFIX):
        return entry
    if not entry.key.is_bare:
        return None
    fault = _foreign_jaas_fault(jaas_path(entry.value)) if entry.name == JAAS_CONFIG.key else entry.refusal
    return _ignored(entry, fault) if fault else entry


def _foreign_jaas_fault(path: str) -> str:
    """Returns the reason to ignore a JAAS file that may belong to another Java program, or "" to use the file.

    An unreadable file is ignored. So is a malformed file, unless it mentions ZooKeeper's section `Server`.
    """
    try:
        text = read_text(path)
    except OSError as error:
        return f"{path} can't be read ({error.strerror})"
    try:
        parse_jaas(text)
    except JaasError as error:
        return "" if re.search(rf"\b{JAAS_SECTION.default}\b", text) else f"{path}: {error}"
    return ""


def _restriction_only(entry: Entry, *, has_file: bool) -> Entry:
    """Returns a JVM flag unchanged if it restricts access, and otherwise marks it as ignored.

    The flag comes from a variable that other Java programs read too, such as JAVA_OPTS.
    """
    key = entry.key
    if key is None or key.outcome is not Outcome.WORKS or entry.name.startswith("ssl."):
        return entry
    # Without a zoo.cfg, clients are served on the loopback address and the AdminServer is closed.
    may_open = (entry.name in _ADDRESS_KEYS and not has_file) or (
        entry.name == "admin.enableServer" and entry.value != "false"
    )
    if key.restricts and not may_open:
        return entry
    return _ignored(entry, "only access restrictions are taken from this variable; use SERVER_JVMFLAGS")


def _words(evaluation: Evaluation, variable: str) -> Iterator[tuple[str, str]]:
    """Yields each JVM flag in a shell variable, together with a text that names where the flag was set."""
    text = evaluation.stages[-1][1][variable]
    if variable in _JVM_VARIABLES:
        words = _split_with_quotes(evaluation, variable, text)
    else:
        words = re.findall(r"[^ \t\r\n]+", text)
    for word in words:
        if not _MAIN_CLASS.fullmatch(word):
            yield from _expanded(evaluation, word, _origin(evaluation, variable, word), 0)


def _split_with_quotes(evaluation: Evaluation, origin: str, text: str) -> list[str]:
    words: list[str] = _QUOTED_WORD.findall(text)
    if "'" in words or '"' in words:
        evaluation.report(f"{origin}: a quote is not closed", bool(restrictions_in(text)))
        return []
    return [_QUOTES.sub(r"\1\2", word) for word in words]


def _expanded(evaluation: Evaluation, word: str, origin: str, depth: int) -> Iterator[tuple[str, str]]:
    """Expands a JVM argument of the form `@file` or `-XX:VMOptionsFile=file` into the flags in that file.

    Any other argument is yielded unchanged. Each flag is paired with a text that names where the flag was set.
    """
    if not word.startswith(("@", _OPTIONS_FILE)) or word.startswith("@@"):
        yield word, origin
        return
    path = word.removeprefix("@").removeprefix(_OPTIONS_FILE)
    if depth == _FILES_NESTED_MAX:
        evaluation.report(f"{origin}: {path} is nested more than {_FILES_NESTED_MAX} files deep", may_restrict=True)
        return
    try:
        text = read_text(path, bytes_max=SCRIPT_BYTES_MAX)
    except OSError as error:
        evaluation.report(f"{origin}: {path} can't be read ({error.strerror})", may_restrict=True)
        return
    if word.startswith("@"):
        words = [_FILE_QUOTES.sub(_unquoted, found[1]) for found in _FILE_WORD.finditer(text) if found[1]]
    else:
        words = _split_with_quotes(evaluation, path, text)
    for inner in words:
        yield from _expanded(evaluation, inner, path, depth + 1)


def _unquoted(found: re.Match[str]) -> str:
    """Removes the quotes and escapes from a quoted string in a Java `@file`.

    A backslash there escapes a character or continues the line.
    """
    text = found[1] or found[2] or ""
    return re.sub(r"\\(?:\n\s*|(.))", lambda escape: _FILE_ESCAPES.get(escape[1], escape[1] or ""), text)


def _origin(evaluation: Evaluation, variable: str, word: str) -> str:
    """Returns where the JVM flag `word` was set, for messages: the variable, plus the script and line if known."""
    stages = evaluation.stages
    for (script, after), (_, before) in zip(stages[:0:-1], stages[-2::-1], strict=True):
        if script is not None and after[variable] != before[variable] and word not in before[variable]:
            code = script.code()
            lines = [number for number, line in code if word in line]
            lines = lines or [number for number, line in code if f"{word.partition('=')[0]}=" in line]
            return f"{variable} in {script.path}" + (f":{lines[-1]}" if lines else "")
    return variable


def _entries(evaluation: Evaluation, variable: str, words: Sequence[tuple[str, str]]) -> tuple[list[Entry], list[str]]:
    """Sorts the JVM flags of one variable into two lists: the server's settings, and the names of all other flags."""
    entries: list[Entry] = []
    unused: list[str] = []
    previous: Entry | None = None
    for word, origin in words:
        name, _, value = word.partition("=")
        entry = _setting(name[2:], value, variable, origin) if name.startswith("-D") else None
        for lost in restrictions_in(value if entry is not None else word):
            cause = "a no-break space does not separate flags" if "\xa0" in word else "check the spaces, quotes and -D"
            evaluation.report(f"{origin}: {lost} is not a separate flag ({cause})", may_restrict=True)
        if entry is not None:
            entries.append(entry)
        elif word.startswith("-") or previous is None:
            # Any other word may be the second half of a password.
            unused.append(KEY_MASKER.name(name) if name.startswith(_JVM_FLAGS) else MASK)
        else:
            # Java would take the word for the name of its main class.
            problem = f"{origin}: a space ends the value of {previous.shown_key}, and the next word is not a flag"
            evaluation.report(problem, previous.key is not None and previous.key.restricts)
        previous = entry
    return entries, unused


def _setting(name: str, value: str, variable: str, origin: str) -> Entry | None:
    """Parses and validates the JVM flag `-Dname=value`. Returns None if the property is not a server setting."""
    key = find_key(name.removeprefix(PREFIX))
    if is_about_members(name.removeprefix(PREFIX)):
        return None
    lacks_prefix = not name.startswith(PREFIX) and (key is None or not key.is_bare)
    if lacks_prefix and (key is None or (variable not in _ZOOKEEPER_VARIABLES and not key.restricts)):
        return None
    entry = replace(entry_of(Property(0, name, value), is_key_shown=True), origin=origin)
    if key is not None and key.grants and lacks_prefix:
        return _ignored(entry, f"ZooKeeper reads only -D{PREFIX}{name}")
    if key is not None and entry.refusal and not key.restricts:
        return _ignored(entry, entry.refusal)
    if re.fullmatch(r"""(['"]).*\1""", value) and not entry.warning:
        return replace(entry, warning="the quotes are part of the value, as in ZooKeeper")
    return entry


def _ignored(entry: Entry, reason: str) -> Entry:
    return replace(entry, key=None, refusal="", warning=f"{HAS_NO_EFFECT}: {reason}")


def _without_client_jaas(entry: Entry, settings: Mapping[str, str]) -> Entry:
    """Marks `-Djava.security.auth.login.config` as ignored if the JAAS file has no section for a ZooKeeper server.

    ZooKeeper ignores such a file too. It may be meant for zkCli or Kafka, which get the same JVM flags.
    """
    if entry.name != JAAS_CONFIG.key or settings.get(JAAS_SECTION.key):
        return entry
    try:
        sections = parse_jaas(read_text(jaas_path(entry.value)))
    except (OSError, JaasError):
        return entry  # `read_users` reports the error.
    section = JAAS_SECTION.default
    return entry if section in sections else _ignored(entry, f"{entry.value} has no section {section}")


def _report_unreached(evaluation: Evaluation, entries: Sequence[Entry]) -> None:
    """Warns if a launch script mentions an access restriction that does not end up in the server's JVM flags.

    The server still starts, because ZooKeeper would also run without that restriction.
    """
    reached = {entry.name for entry in entries}
    for script, _ in evaluation.stages[1:]:
        assert script is not None
        for number, line in script.code():
            for name in restrictions_in(line):
                if name not in reached and "CLIENT_JVMFLAGS" not in line:
                    problem = f"{name} is not in SERVER_JVMFLAGS or JVMFLAGS when the script ends"
                    evaluation.report(f"{script.path}: line {number}: {problem}", may_restrict=False)
