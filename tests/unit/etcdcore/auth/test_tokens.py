"""Tests simple tokens (docs/etcd-api.md#users)."""

from etcdcore.auth.tokens import SimpleTokens


def test_a_token_consists_of_its_prefix_and_its_log_index() -> None:
    tokens = SimpleTokens(300)
    assert tokens.assign("abcdefghijklmnop", 7, "u") == "abcdefghijklmnop.7"
    assert tokens.user_of("abcdefghijklmnop.7") == "u"
    assert tokens.user_of("abcdefghijklmnop.8") is None


def test_a_token_expires_one_ttl_after_its_last_use() -> None:
    tokens = SimpleTokens(10)
    token = tokens.assign("p", 1, "u")
    for now_ms in (9_000, 18_000, 27_999):
        tokens.advance(now_ms)
        assert tokens.user_of(token) == "u"
    tokens.advance(37_998)
    assert tokens.user_of(token) == "u"
    tokens.advance(47_998)
    assert tokens.user_of(token) is None
    assert len(tokens) == 0


def test_use_of_one_token_does_not_prolong_another() -> None:
    tokens = SimpleTokens(10)
    old, used = tokens.assign("p", 1, "u"), tokens.assign("q", 1, "u")
    tokens.advance(5_000)
    tokens.user_of(used)
    tokens.advance(12_000)
    assert (tokens.user_of(old), tokens.user_of(used)) == (None, "u")


def test_dropping_a_user_invalidates_only_that_users_tokens() -> None:
    tokens = SimpleTokens(10)
    mine, other = tokens.assign("p", 1, "u"), tokens.assign("q", 1, "v")
    tokens.drop_user("u")
    assert (tokens.user_of(mine), tokens.user_of(other)) == (None, "v")
    tokens.clear()
    assert tokens.user_of(other) is None


def test_the_least_recently_used_token_is_evicted_at_the_limit() -> None:
    tokens = SimpleTokens(10, tokens_max=2)
    first = tokens.assign("p", 1, "u")
    tokens.advance(1)
    second = tokens.assign("q", 1, "u")
    tokens.advance(2)
    tokens.user_of(first)
    tokens.assign("r", 1, "u")
    assert (tokens.user_of(first), tokens.user_of(second)) == ("u", None)


def test_the_clock_never_moves_backwards() -> None:
    tokens = SimpleTokens(10)
    tokens.advance(5_000)
    tokens.advance(1_000)
    assert tokens.now_ms == 5_000


def test_the_same_entry_applied_again_assigns_the_same_token() -> None:
    """An entry is applied a second time when the store is rebuilt from the log."""
    tokens = SimpleTokens(10)
    assert tokens.assign("p", 1, "u") == tokens.assign("p", 1, "u")
    assert len(tokens) == 1
