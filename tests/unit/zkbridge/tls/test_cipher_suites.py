"""Tests the translation of Java's cipher suite names into OpenSSL's."""

import ssl

import pytest

from zkbridge.config.sources import ConfigError
from zkbridge.tls.cipher_suites import CipherChoice, choose_ciphers

TLS_12, TLS_13 = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3
BOTH = (TLS_12, TLS_13)


@pytest.mark.parametrize(
    ("java", "openssl"),
    [
        ("TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "ECDHE-RSA-AES128-GCM-SHA256"),
        ("TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA384", "ECDHE-ECDSA-AES256-SHA384"),
        ("TLS_RSA_WITH_AES_128_GCM_SHA256", "AES128-GCM-SHA256"),
        ("TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256", "ECDHE-RSA-CHACHA20-POLY1305"),
    ],
)
def test_a_suite_of_tls_12_has_openssls_name(java: str, openssl: str) -> None:
    assert choose_ciphers([java], BOTH) == CipherChoice(openssl, (TLS_12,))


def test_only_versions_with_a_listed_suite_are_enabled() -> None:
    older, newer = "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256", "TLS_AES_128_GCM_SHA256"
    assert choose_ciphers([newer], BOTH) == CipherChoice("", (TLS_13,))
    assert choose_ciphers([older, newer], BOTH).versions == BOTH
    with pytest.raises(ConfigError, match="OpenSSL has none of them for the versions"):
        choose_ciphers([older], [TLS_13])


@pytest.mark.parametrize("name", ["ECDHE-RSA-AES128-GCM-SHA256", "TLS_ECDHE_RSA_WITH_NONSENSE", "x"])
def test_a_suite_that_openssl_lacks_is_ignored_if_others_remain(name: str) -> None:
    assert choose_ciphers([name, "TLS_AES_128_GCM_SHA256"], BOTH) == CipherChoice("", (TLS_13,), (name,))
    with pytest.raises(ConfigError, match=f"ssl.ciphersuites {name}: OpenSSL has none"):
        choose_ciphers([name], BOTH)
