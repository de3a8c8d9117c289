"""The JAAS parser accepts the files that Java accepts, and reports other files with a line number."""

from __future__ import annotations

import pytest

from zkbridge.sasl.jaas import JaasError, parse_jaas, users_of

MODULE = "org.apache.zookeeper.server.auth.DigestLoginModule"


def test_the_file_of_zookeeper_s_guide_is_read() -> None:
    text = f"""
        Server {{
               {MODULE} required
               user_super="adminsecret"
               user_bob="bobsecret";
        }};
        Client {{
               {MODULE} required username="bob" password="bobsecret";
        }};"""
    assert users_of(text, "Server") == {"super": "adminsecret", "bob": "bobsecret"}
    (client,) = parse_jaas(text)["Client"]
    assert (client.line, client.name, client.options["username"]) == (8, MODULE, "bob")


def test_comments_escapes_words_and_several_modules_are_read() -> None:
    text = f"""/* two
        lines */ Own-1.a {{ // the rest
        {MODULE} REQUISITE user_a=word-1.b "user_c d"="\\"\\\\\\t\\101\\q//" debug="true";
        {MODULE} optional user_e="";
        }}; Empty {{ }};"""
    assert users_of(text, "Own-1.a") == {"a": "word-1.b", "c d": '"\\\tAq//', "e": ""}
    assert parse_jaas(text)["Empty"] == []
    assert parse_jaas("") == {}


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("Server", "line 1: the end of the file, expected {"),
        ("Server {\n M required a=b\n}", "line 3: }, expected an option or ;"),
        ("Server {\n M required a=b; }", "line 2: the end of the file, expected ;"),
        (
            "Server {\n M requred a=b; };",
            "line 2: expected required or requisite or sufficient or optional after the login module",
        ),
        ("Server {\n M required a\n=\n; };", "line 4: ;, expected a value, in quotes unless it is a plain word"),
        ("Server {\n M required a b; };", "line 2: a word, expected ="),
        ('S {\n M required a="hidden\n"; };', "line 2: expected a word, a string in double quotes on one line"),
        ("S {\n M required a=1hidden; };", "line 2: expected a word"),
        ("S { };\nS { };", "line 2: section S appears twice"),
        ("\n;", "line 2: ;, expected the name of a section"),
        ("/* open", "line 1: expected a word"),
    ],
)
def test_a_syntax_error_is_reported_with_its_line_and_without_the_value(text: str, error: str) -> None:
    with pytest.raises(JaasError) as raised:
        parse_jaas(text)
    assert str(raised.value).startswith(error)
    assert "hidden" not in str(raised.value)


@pytest.mark.parametrize(
    ("text", "error"),
    [
        ("Client { };", "no section Server; add it, or select another one with sasl.serverconfig"),
        ("Server { };", 'section Server has no users; add lines user_NAME="password"'),
        (
            "Server {\ncom.sun.security.auth.module.Krb5LoginModule required; };",
            "line 2: com.sun.security.auth.module.Krb5LoginModule is not supported (there is no Kerberos here)",
        ),
        (f'Server {{ {MODULE} required user_a="${{secret}}"; }};', "line 1: user_a: ${...} is not expanded"),
    ],
)
def test_an_unusable_section_is_reported_with_a_remedy(text: str, error: str) -> None:
    with pytest.raises(JaasError) as raised:
        users_of(text, "Server")
    assert str(raised.value).startswith(error)
