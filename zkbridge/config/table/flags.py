"""The flags of `zkbridge serve` and their environment variables, derived from `settings`."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from etcdcore.masking import Masker
from etcdcore.spelling import closest, did_you_mean
from zkbridge.config.table.setting import Choice, Setting, Switch
from zkbridge.config.table.settings import SETTINGS

ENVIRONMENT_PREFIX: Final = "ZKBRIDGE_"


@dataclass(frozen=True, slots=True)
class Flag:
    """The command-line form of a setting."""

    name: str
    """The flag without its leading dashes."""
    key: str
    """The flag's name as a Python identifier, such as `data_dir` for `--data-dir`."""
    variable: str
    metavar: str
    zoo_key: str
    """The zoo.cfg key that the flag overrides; empty if there is none."""
    help: str
    is_switch: bool
    is_secret: bool


def flag_of(setting: Setting[Any]) -> Flag:
    """Derives the command-line form of a setting that has a flag."""
    zoo_key = (setting.overrides or setting).key
    details = (
        f"values: {', '.join(setting.choices)}" if isinstance(setting, Choice) else "",
        setting.shown_default and f"default: {setting.shown_default}",
        zoo_key and f"key: {zoo_key}",
    )
    return Flag(
        name=setting.flag_name,
        key=setting.flag_key,
        variable=ENVIRONMENT_PREFIX + setting.flag_key.upper(),
        metavar=setting.flag.partition(" ")[2],
        zoo_key=zoo_key,
        help=f"{setting.help} [{'; '.join(filter(None, details))}]" if any(details) else setting.help,
        is_switch=isinstance(setting, Switch),
        is_secret=setting.is_secret,
    )


FLAGS: Final = tuple(flag_of(setting) for setting in SETTINGS if setting.flag)
FLAG_BY_KEY: Final = {flag.key: flag for flag in FLAGS}
FLAG_BY_ZOO_KEY: Final = {flag.zoo_key: flag for flag in FLAGS if flag.zoo_key}
FLAG_MASKER: Final = Masker({flag.name: flag.is_secret for flag in FLAGS})
_NOT_FLAGS: Final = ("TEST_", "BUILD_", "IMAGE", "PORT", "SERVICE_")
"""`ZKBRIDGE_` variables whose names continue with one of these strings cause no "unknown variable" warning.

They are not server settings. They belong to the tests (ZKBRIDGE_TEST_SCALE), the build and the compose files, or
Kubernetes sets them for a Service named `zkbridge`.
"""


def unknown_variables(environment: Mapping[str, str]) -> list[str]:
    """Returns a warning for each unknown `ZKBRIDGE_` variable, with the closest known one as a suggestion."""
    known = {flag.variable for flag in FLAGS}
    aliases = {key: flag.key.upper() for key, flag in FLAG_BY_ZOO_KEY.items()}
    warnings: list[str] = []
    for variable in sorted(environment.keys() - known):
        name = variable.upper().removeprefix(ENVIRONMENT_PREFIX)
        is_address = environment[variable].startswith("tcp://") or "_SERVICE_" in name or "_PORT_" in name
        if variable.upper().startswith(ENVIRONMENT_PREFIX) and not name.startswith(_NOT_FLAGS) and not is_address:
            hint = did_you_mean(closest(name, (flag.key.upper() for flag in FLAGS), aliases), ENVIRONMENT_PREFIX)
            warnings.append(f"{variable}: this variable is unknown and is ignored{hint}")
    return warnings
