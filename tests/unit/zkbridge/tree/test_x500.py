"""Tests X.500 names in Java's format. integration/conformance/security/test_x500_names.py compares with a real JVM."""

import pytest
from cryptography import x509
from cryptography.x509.oid import NameOID

from zkbridge.tree.x500 import X500Error, is_x500_name, name_of_subject


def subject(*parts: tuple[x509.ObjectIdentifier, str]) -> bytes:
    return x509.Name([x509.NameAttribute(kind, value) for kind, value in parts]).public_bytes()


def test_the_last_part_comes_first() -> None:
    parts = ((NameOID.COUNTRY_NAME, "DE"), (NameOID.ORGANIZATION_NAME, "a, b"), (NameOID.COMMON_NAME, "joe"))
    assert name_of_subject(subject(*parts)) == "CN=joe,O=a\\, b,C=DE"


@pytest.mark.parametrize(
    ("value", "printed"),
    [(" a ", "\\ a\\ "), ("#a=b", "\\#a\\=b"), ('<"+;>', '\\<\\"\\+\\;\\>'), ("a\x00b", "a\\00b"), ("é 😀", "é 😀")],
)
def test_special_characters_are_escaped(value: str, printed: str) -> None:
    assert name_of_subject(subject((NameOID.COMMON_NAME, value))) == f"CN={printed}"


def test_a_part_without_a_keyword_shows_its_bytes() -> None:
    assert name_of_subject(subject((NameOID.EMAIL_ADDRESS, "a@b"))) == "1.2.840.113549.1.9.1=#1603614062"
    assert name_of_subject(subject()) == ""


def test_a_multi_valued_component_is_joined_with_plus() -> None:
    pair = [x509.NameAttribute(NameOID.COMMON_NAME, "a"), x509.NameAttribute(NameOID.USER_ID, "b")]
    assert name_of_subject(x509.Name([x509.RelativeDistinguishedName(pair)]).public_bytes()) == "CN=a+UID=b"


@pytest.mark.parametrize("encoded", [b"", b"0", b"0\x05\x31", b"1\x00", b"0\x04\x31\x02\x30\x00", b"0\x00\x00"])
def test_malformed_der_is_rejected(encoded: bytes) -> None:
    with pytest.raises(X500Error):
        name_of_subject(encoded)


@pytest.mark.parametrize("text", ["", "CN=a", "cn = a;O=b+OU=c", "OID.1.2.3=#0c0161", 'CN="a,b" ', "CN=a\\,b", "CN="])
def test_valid_names_are_accepted_as_acl_ids(text: str) -> None:
    assert is_x500_name(text)


@pytest.mark.parametrize("text", ["anyone", "user:hash", "CN=a,", "foo=a", "CN=a<b", 'CN="a', "CN=#0", "CN=a\\", " "])
def test_invalid_names_are_rejected_as_acl_ids(text: str) -> None:
    assert not is_x500_name(text)
