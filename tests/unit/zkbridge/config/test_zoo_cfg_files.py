"""The encoding and line endings of a zoo.cfg, its dynamic file, myid, and the JAAS and password files do not matter."""

import datetime
from dataclasses import replace
from pathlib import Path

import pytest
from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.serialization import pkcs12

from tests.certificates import Authority
from zkbridge.config.load import ConfigError, load_config
from zkbridge.config.sasl import SaslSettings
from zkbridge.config.sasl_users import read_users
from zkbridge.config.tls import StoreFile
from zkbridge.config.zoo_cfg_files import read_zoo_cfg_file
from zkbridge.protocol.properties import parse_properties
from zkbridge.tls.stores import read_key_store

SAVED_AS = {
    "byte-order mark": lambda text: text.encode("utf-8-sig"),
    "UTF-16 with CRLF": lambda text: text.replace("\n", "\r\n").encode("utf-16"),
    "UTF-16 without a mark": lambda text: text.encode("utf-16-be"),
    "UTF-32": lambda text: text.encode("utf-32"),
    "CR": lambda text: text.replace("\n", "\r").encode(),
    "trailing blanks": lambda text: text.replace("\n", " \t\n").encode(),
    "empty lines": lambda text: f"\n{text}\n\n".encode(),
}
SERVERS = "".join(f"server.{number}=127.0.0.1:288{number}:388{number}\n" for number in (1, 2, 3))
PLAIN_MODULE = "org.apache.kafka.common.security.plain.PlainLoginModule"
JAAS = f'Server {{\n{PLAIN_MODULE} required\nusername="own"\npassword="x"\nuser_jörg="pä€"; // end\n}};\n'


@pytest.mark.parametrize("is_dynamic", [False, True])
@pytest.mark.parametrize("form", SAVED_AS)
def test_the_files_of_a_member_give_the_same_configuration(tmp_path, form, is_dynamic):
    def configuration(encode):
        members = f"dynamicConfigFile={tmp_path}/members\n" if is_dynamic else SERVERS
        head = f"clientPortAddress=127.0.0.1\nclientPort=2181\ndataDir={tmp_path}\ninitLimit=5\nsyncLimit=2\n"
        for name, text in (("zoo.cfg", head + members), ("members", SERVERS), ("myid", "2\n")):
            (tmp_path / name).write_bytes(encode(text))
        return replace(load_config({"config": str(tmp_path / "zoo.cfg")}), initial_text="")

    saved = configuration(SAVED_AS[form])
    assert saved == configuration(str.encode)
    assert (saved.client_host, saved.server_id) == ("127.0.0.1", 2)


@pytest.mark.parametrize("encoding", ["utf-8", "latin-1"])
def test_a_value_is_utf8_or_else_latin1(tmp_path, encoding):
    (tmp_path / "zoo.cfg").write_bytes("dataDir=/zürich\n".encode(encoding))
    assert read_zoo_cfg_file(str(tmp_path / "zoo.cfg")).settings["dataDir"] == "/zürich"


def test_two_escapes_make_one_character_beyond_the_basic_plane():
    assert parse_properties(r"key=\ud83d\udd11")[0].value == "\U0001f511"


def test_an_endless_file_is_refused():
    with pytest.raises(ConfigError, match="limit of 16 MiB"):
        read_zoo_cfg_file("/dev/zero")
    with pytest.raises(ConfigError, match="limit of 16 MiB"):
        read_users(SaslSettings("/dev/zero"))


@pytest.mark.parametrize("encode", [*SAVED_AS.values(), lambda text: "// Zürich\n".encode("latin-1") + text.encode()])
def test_the_users_of_kafkas_login_module_keep_their_passwords(tmp_path, encode):
    (tmp_path / "jaas.conf").write_bytes(encode(JAAS))
    assert read_users(SaslSettings(str(tmp_path / "jaas.conf"))) == {"jörg": "pä€"}


@pytest.mark.parametrize("is_pkcs12", [False, True])
@pytest.mark.parametrize(
    ("password", "content"),
    [
        *(("pä€", encode("pä€\n")) for encode in SAVED_AS.values()),
        ("pä", "pä\n".encode("latin-1")),
        (" as it is \r", b" as it is \r\n"),
    ],
)
def test_a_password_file_opens_its_store(tmp_path, password, content, is_pkcs12):
    pair = Authority(tmp_path).issue("own", "own")
    key = serialization.load_pem_private_key(Path(pair.key_file).read_bytes(), None)
    chain = Path(pair.cert_file).read_bytes()
    encryption = serialization.BestAvailableEncryption(password.encode())
    if is_pkcs12:
        store = pkcs12.serialize_key_and_certificates(b"", key, x509.load_pem_x509_certificate(chain), None, encryption)
    else:
        traditional = serialization.PrivateFormat.TraditionalOpenSSL
        store = key.private_bytes(serialization.Encoding.PEM, traditional, encryption) + chain
    (tmp_path / "store").write_bytes(store)
    (tmp_path / "password").write_bytes(content)
    file = StoreFile("ssl.keyStore.location", str(tmp_path / "store"), password_path=str(tmp_path / "password"))
    assert read_key_store(file, datetime.datetime.now(datetime.UTC)).chain == chain
