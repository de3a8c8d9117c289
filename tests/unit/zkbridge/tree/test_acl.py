"""Tests ACL checks, ACL validation and what getACL reveals. Source: docs/zookeeper-protocol.md."""

import pytest

from zkbridge.errors import INVALID_ACL, MARSHALLING_ERROR
from zkbridge.jute.records import ACL, Id
from zkbridge.tree.acl import (
    ADMIN,
    ALL,
    CREATE,
    OPEN_ACL,
    READ,
    WRITE,
    AclEntry,
    Credentials,
    _verdicts,
    check_acl,
    fixup_acl,
    intern_acl,
    is_ip_match,
    readable_acl,
)

ANONYMOUS = Credentials()
USER = Credentials((("ip", "127.0.0.1"), ("digest", "u:h"), ("digest", "v:k")))


def test_some_entry_must_grant_a_wanted_bit_to_one_of_the_ids() -> None:
    acl = (AclEntry(READ, "world", "anyone"), AclEntry(WRITE, "digest", "u:h"), AclEntry(CREATE, "ip", "127.0.0.0/8"))
    assert check_acl(acl, READ, ANONYMOUS)
    assert not check_acl(acl, WRITE, ANONYMOUS)
    assert check_acl(acl, WRITE, USER)
    assert check_acl(acl, CREATE, USER)
    assert not check_acl(acl, ADMIN, USER)
    assert check_acl(acl, ADMIN, USER.with_id("super", ""))
    assert check_acl((), ADMIN, ANONYMOUS)


def test_the_open_acl_is_one_object_however_it_is_requested() -> None:
    assert fixup_acl([ACL(31, Id("world", "anyone"))], ANONYMOUS) is OPEN_ACL
    twice = [ACL(31, Id("world", "anyone")), ACL(31, Id("world", "anyone"))]
    assert fixup_acl(twice, ANONYMOUS) is OPEN_ACL
    assert intern_acl((AclEntry(ALL, "world", "anyone"),)) is OPEN_ACL


@pytest.mark.parametrize(
    ("scheme", "id", "code"),
    [
        (None, "x", INVALID_ACL),
        ("world", "everyone", INVALID_ACL),
        ("world", None, MARSHALLING_ERROR),
        ("digest", None, MARSHALLING_ERROR),
        ("digest", "a:", INVALID_ACL),
        ("digest", "a", INVALID_ACL),
        ("digest", "a:b:c", INVALID_ACL),
        ("ip", "1.2.3", INVALID_ACL),
        ("ip", "1.2.3.256", INVALID_ACL),
        ("ip", "1.2.3.4/33", INVALID_ACL),
        ("ip", "1.2.3.4/", INVALID_ACL),
        ("ip", "fe80::1%eth0", INVALID_ACL),
        ("ip", "::ffff:10.0.0.1", INVALID_ACL),
        ("super", "x", INVALID_ACL),
        ("sasl", "x", INVALID_ACL),
        ("auth", "", INVALID_ACL),
        ("unknown-scheme", None, INVALID_ACL),
    ],
)
def test_an_entry_that_no_provider_accepts_is_refused(scheme: str | None, id: str | None, code: int) -> None:
    assert fixup_acl([ACL(31, Id(scheme, id))], ANONYMOUS) == code


@pytest.mark.parametrize("id", [":b", "a:b", "a:b::"])
def test_a_digest_id_has_two_parts_as_java_splits_it(id: str) -> None:
    assert fixup_acl([ACL(1, Id("digest", id))], ANONYMOUS) == (AclEntry(1, "digest", id),)


def test_auth_becomes_an_entry_for_each_digest_id_after_duplicates_are_removed() -> None:
    requested = [ACL(1, Id("auth", "a")), ACL(1, Id("auth", "b")), ACL(1, Id("auth", "a"))]
    # In the order of the ids, which is that of a hash map.
    expanded = (AclEntry(1, "digest", "v:k"), AclEntry(1, "digest", "u:h"))
    assert fixup_acl(requested, USER) == expanded + expanded


def test_auth_entries_may_not_grow_without_bound() -> None:
    wordy = ANONYMOUS.with_id("digest", "u" * 100_000 + ":h")
    requested = [ACL(perms, Id("auth", "")) for perms in range(11)]
    assert fixup_acl(requested[:10], wordy) != INVALID_ACL
    assert fixup_acl(requested, wordy) == INVALID_ACL


def test_a_sasl_entry_matches_its_user_and_super_and_every_sasl_user_if_it_names_the_wildcard() -> None:
    """Source: ZooKeeper SASLAuthenticationProvider.matches."""
    acl = (AclEntry(READ, "sasl", "bob"), AclEntry(WRITE, "sasl", "guests"), AclEntry(CREATE, "sasl", ""))
    bob, joe, root = (Credentials((("sasl", user),)) for user in ("bob", "joe", "super"))
    assert [check_acl(acl, READ, one) for one in (bob, joe, root, ANONYMOUS)] == [True, False, True, False]
    assert not check_acl(acl, READ, Credentials((("digest", "bob"),)))
    assert not check_acl(acl, WRITE | CREATE, joe)
    assert check_acl(acl, WRITE, Credentials((), False, "guests").with_id("sasl", "joe"))
    assert not check_acl(acl, WRITE, Credentials((), False, "guests"))


def test_a_sasl_id_must_be_a_valid_kerberos_name() -> None:
    schemes = frozenset(("sasl",))
    for id in ("x", "", "a/b/c", "a/b@C", "@"):
        assert fixup_acl([ACL(1, Id("sasl", id))], ANONYMOUS, schemes) == (AclEntry(1, "sasl", id),)
    for id in ("a@b@c", "a/b/c@d"):
        assert fixup_acl([ACL(1, Id("sasl", id))], ANONYMOUS, schemes) == INVALID_ACL


def test_hashes_are_shown_to_admins_only() -> None:
    acl = (AclEntry(READ, "world", "anyone"), AclEntry(ADMIN, "digest", "u:h"), AclEntry(1, "ip", "1.2.3.4"))
    shown = readable_acl(acl, ANONYMOUS)
    assert shown is not None
    assert [entry.id.id for entry in shown] == ["anyone", "u:x", "1.2.3.4"]
    shown = readable_acl(acl, USER)
    assert shown is not None
    assert [entry.id.id for entry in shown] == ["anyone", "u:h", "1.2.3.4"]
    assert readable_acl((AclEntry(WRITE, "world", "anyone"),), ANONYMOUS) is None


@pytest.mark.parametrize(
    ("address", "expression", "matches"),
    [
        ("10.1.2.3", "10.1.2.3", True),
        ("10.1.2.3", "10.1.2.4", False),
        ("10.1.2.3", "10.0.0.0/8", True),
        ("11.1.2.3", "10.0.0.0/8", False),
        ("11.1.2.3", "10.0.0.0/0", True),
        ("10.1.2.3", "10.1.2.2/31", True),
        ("::1", "::1", True),
        ("fd00::5", "fd00::/8", True),
        ("::1", "0.0.0.0/0", False),
        ("fe80::1%eth0", "fe80::/10", True),
    ],
)
def test_an_address_is_in_a_net_or_not(address: str, expression: str, matches: bool) -> None:
    assert is_ip_match(address, expression) is matches


def test_without_digest_authentication_a_digest_entry_is_invalid() -> None:
    """Source: ZooKeeper PrepRequestProcessor.fixupACL, which asks the scheme's provider."""
    requested = [ACL(31, Id("world", "anyone")), ACL(1, Id("digest", "user:hash"))]
    assert fixup_acl(requested, ANONYMOUS, frozenset({"ip"})) == INVALID_ACL
    assert isinstance(fixup_acl(requested, ANONYMOUS), tuple)


def test_a_long_acl_is_walked_once_for_each_permission_and_connection() -> None:
    others = [AclEntry(ALL, "digest", f"other{number}:h") for number in range(100)]
    acl = (*others, AclEntry(READ, "digest", "u:h"))

    def check_all():
        return [check_acl(acl, READ, USER), check_acl(acl, WRITE, USER), check_acl(acl, READ, ANONYMOUS)]

    _verdicts.clear()
    assert check_all() == [True, False, False]
    # A second walk would restore the true results. Unlike counting comparisons, this also works on compiled code.
    _verdicts.update({key: (held, not verdict) for key, (held, verdict) in _verdicts.items()})
    assert check_all() == [False, True, True]
    assert not check_acl(acl[:-1], READ, USER)
    assert check_acl(acl, WRITE, USER.with_id("digest", "other7:h"))
    _verdicts.clear()
