"""A setting is declared once: `Config`, the flags, the keys and the documentation all follow its declaration."""

import re
import subprocess
import sys
from dataclasses import fields
from pathlib import Path

import pytest

from tests.unit.zkbridge.config.test_load import config_of
from zkbridge import config
from zkbridge.config.external_etcd import ExternalEtcd
from zkbridge.config.model import Config
from zkbridge.config.monitoring import AdminSettings, MetricsSettings
from zkbridge.config.sasl import SaslSettings
from zkbridge.config.table import settings
from zkbridge.config.table.setting import Number, Setting, settings_of_fields
from zkbridge.config.table.settings import SETTINGS
from zkbridge.config.tls import TlsSettings

PACKAGE = Path(config.__file__).parent
NOT_READ_BY_NAME = {
    "CONFIG": "load_config reads it before there are sources",
    "DYNAMIC_CONFIG_FILE": "read with the zoo.cfg",
    "SERVER_LINE": "parsed with the other lines about members",
    "CONFIG_VERSION": "parsed with the other lines about members",
    "SASL_MORE_SUPER_USERS": "matched by the prefix superUser",
    "KEY_STORE_TYPE": "only validated",
    "TRUST_STORE_TYPE": "only validated",
}

ADD_A_SETTING = """
import pathlib, sys
from importlib.machinery import SourceFileLoader

EDITS = {
    "settings.py": ("# fmt: on", "NEW = Number('A new limit.', flag='--new-limit N', key='newLimit', default=17, "
                                 "file_default=23, most=99)"),
    "model.py": ("    def auth_rules", "    new_limit: int = from_setting(settings.NEW)"),
}
get_code = SourceFileLoader.get_code

def get_edited_code(loader, name):
    path = pathlib.Path(loader.path)
    if not name.startswith("zkbridge.config.") or path.name not in EDITS:
        return get_code(loader, name)
    anchor, line = EDITS[path.name]
    return compile(path.read_text().replace(anchor, line + "\\n" + anchor), path, "exec")

SourceFileLoader.get_code = get_edited_code

from click.testing import CliRunner
from zkbridge.cli import main
from zkbridge.config.load import build_config
from zkbridge.config.settings_page import settings_page
from zkbridge.config.zoo_cfg import read_zoo_cfg

def limit(text=None, **flags):
    return build_config({"data_dir": "d", **flags}, text and read_zoo_cfg(text)).new_limit

print(limit(), limit("clientPort=1"), limit("clientPort=1\\nnewLimit=5"), limit(new_limit="6"))
print(CliRunner().invoke(main, ["serve", "--help"]).output)
print(CliRunner().invoke(main, ["config", "check", sys.argv[1]]).output)
print(CliRunner().invoke(main, ["config", "check", sys.argv[1]], env={"ZKBRIDGE_NEW_LIMIT": "100"}).output)
print(settings_page())
"""


def test_one_declaration_and_one_field_add_a_setting_everywhere(tmp_path):
    (tmp_path / "zoo.cfg").write_text(f"dataDir={tmp_path}\nclientPort=1\nnewLimit=5\n")
    command = [sys.executable, "-c", ADD_A_SETTING, str(tmp_path / "zoo.cfg")]
    output = " ".join(subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout.split())
    assert output.startswith("17 23 5 6 ")
    assert "--new-limit N A new limit. [default: 17 (with a zoo.cfg: 23); key: newLimit]" in output
    assert "newLimit=5 works A new limit." in output
    assert "--new-limit (or ZKBRIDGE_NEW_LIMIT): '100', expected a whole number from 0 to 99" in output
    assert "| `--new-limit N`, `ZKBRIDGE_NEW_LIMIT` | `newLimit` |" in output


def test_a_config_built_without_input_equals_one_built_from_the_field_defaults():
    assert config_of() == Config(Path("d"))


@pytest.mark.parametrize("cls", [Config, AdminSettings, MetricsSettings, ExternalEtcd, SaslSettings, TlsSettings])
def test_no_field_has_a_literal_default_other_than_an_empty_one(cls):
    source = Path(sys.modules[cls.__module__].__file__).read_text()
    for field in fields(cls):
        for default in re.findall(rf"^    {field.name}: [^=\n]+ = (.*)$", source, re.MULTILINE):
            assert not re.match(r'[-\d]|True|"[^"]', default), f"{field.name}: take the default from the table"


def test_a_secret_setting_is_not_in_the_repr():
    secrets = {name for name, setting in settings_of_fields(Config).items() if setting.is_secret}
    assert secrets == {field.name for field in fields(Config) if not field.repr} != set()


def test_no_help_text_repeats_a_default():
    for setting in SETTINGS:
        if isinstance(setting, Number):
            # A text may explain what 0 means.
            defaults = {str(value) for value in (setting.default, setting.file_default) if value}
            assert not defaults & set(re.findall(r"-?\d+", setting.help)), setting
        assert not re.search(r"by default|default is|defaults to", setting.help, re.IGNORECASE), setting


def test_every_setting_has_a_flag_or_a_key_of_its_own():
    assert all(setting.flag or setting.key for setting in SETTINGS)
    names = [name for setting in SETTINGS for name in (setting.flag_name, setting.key) if name]
    assert len(names) == len(set(names))


def test_the_code_reads_every_declared_setting():
    declared = {name for name, value in vars(settings).items() if isinstance(value, Setting)}
    assert len(declared) == len(SETTINGS)
    used = {name for path in PACKAGE.glob("*.py") for name in re.findall(r"\bsettings\.(\w+)", path.read_text())}
    assert declared - used == NOT_READ_BY_NAME.keys()
