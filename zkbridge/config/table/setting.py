"""The classes for declaring a setting, and `from_setting`, which binds a dataclass field to a setting."""

from collections.abc import Iterable
from dataclasses import KW_ONLY, dataclass, field, fields
from typing import Any, Final, Generic, TypeVar

from zkbridge.config.table.key import Kind

INT32_MAX: Final = 2**31 - 1

_Value = TypeVar("_Value")


@dataclass(frozen=True)
class Setting(Generic[_Value]):
    """The declaration of one setting. It has a flag, a zoo.cfg key, or both."""

    help: str
    """The description for `--help`, `config check` and docs/settings.md. It does not mention the default."""
    _: KW_ONLY
    default: _Value
    flag: str = ""
    """The flag and its metavar, as in `--tick-time MS`. The flag's name determines the environment variable."""
    key: str = ""
    """The zoo.cfg key. A trailing `.N` matches any suffix."""
    kind: Kind = Kind.TEXT
    """The syntax of the key's value."""
    file_default: _Value | None = None
    """ZooKeeper's default for this setting. It replaces `default` when the server is started with a zoo.cfg.

    None means that `default` applies with or without a zoo.cfg.
    """
    default_text: str = ""
    """The text that `--help` and the docs show as the default. If it is empty, they show the default value itself."""
    file_default_text: str = ""
    overrides: "Setting[Any] | None" = None
    """The zoo.cfg setting that this HOST:PORT flag overrides, or None. For --client-addr it is clientPort."""
    is_secret: bool = False
    """If true, the value is masked in all output."""
    is_lenient: bool = False
    """If true, a malformed value in a zoo.cfg causes a warning instead of an error, and the default applies."""
    restricts: bool = False
    """If true, the setting can restrict client access. The server must enforce such a setting or refuse to start.

    This holds whether the setting comes from a zoo.cfg, a JVM flag or a container image's variable.
    """
    grants: bool = False
    """If true, the key can lift an access restriction."""
    is_bare: bool = False
    """True if ZooKeeper reads this setting only from a system property that has no `zookeeper.` prefix.

    An example is `jute.maxbuffer`.
    """

    @property
    def flag_name(self) -> str:
        """The flag without its leading dashes and its metavar."""
        return self.flag.removeprefix("--").partition(" ")[0]

    @property
    def flag_key(self) -> str:
        """The flag's name as a Python identifier."""
        return self.flag_name.replace("-", "_")

    @property
    def shown_default(self) -> str:
        """The default for `--help` and the documentation; empty if the setting is unset by default."""
        shown = self.default_text or _shown(self.default)
        with_file = self.file_default_text or ("" if self.file_default is None else _shown(self.file_default))
        return f"{shown} (with a zoo.cfg: {with_file})" if with_file else shown


@dataclass(frozen=True, kw_only=True)
class Text(Setting[str]):
    """A setting whose value is any string."""

    default: str = ""


@dataclass(frozen=True, kw_only=True)
class Choice(Setting[str]):
    """A setting whose value is one of `choices`."""

    choices: tuple[str, ...]


@dataclass(frozen=True, kw_only=True)
class Switch(Setting[bool]):
    """A boolean setting. Its flag also has a `--no-` form."""

    default: bool = False
    kind: Kind = Kind.TRUE


@dataclass(frozen=True, kw_only=True)
class Number(Setting[int]):
    """An integer setting between `least` and `most`, inclusive."""

    kind: Kind = Kind.PROPERTY_INT
    least: int = 0
    most: int = INT32_MAX
    is_clamped: bool = False
    """If true, a zoo.cfg value below `least` is treated as `least` and is no error, because ZooKeeper accepts it."""


@dataclass(frozen=True)
class Section:
    """A heading in `--help` and docs/settings.md. It covers the settings that are declared after it."""

    title: str


def by_section(declarations: Iterable[object]) -> dict[str, list[Setting[Any]]]:
    """Groups a sequence of declarations: maps the title of each `Section` to the `Setting` objects that follow it."""
    sections: dict[str, list[Setting[Any]]] = {}
    current: list[Setting[Any]] = []
    for declared in declarations:
        if isinstance(declared, Section):
            current = sections.setdefault(declared.title, [])
        elif isinstance(declared, Setting):
            current.append(declared)
    return sections


def from_setting(setting: Setting[_Value]) -> _Value:
    """Declares a dataclass field that receives the configured value of `setting`, and has the setting's default.

    `Sources.field_values` reads the values of such fields.
    """
    return field(default=setting.default, repr=not setting.is_secret, metadata={"setting": setting})


def settings_of_fields(cls: type) -> dict[str, Setting[Any]]:
    """Maps the name of each dataclass field that was declared with `from_setting` to its setting."""
    return {one.name: one.metadata["setting"] for one in fields(cls) if "setting" in one.metadata}


def _shown(value: object) -> str:
    return str(value).lower() if isinstance(value, bool) else str(value)
