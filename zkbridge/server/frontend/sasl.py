"""Handles a client's SASL packets, and authenticates or disconnects the client.

`zkbridge.sasl` implements DIGEST-MD5. Source: ZooKeeper ZooKeeperServer.processSasl.
"""

from __future__ import annotations

import secrets
from typing import Final, final

import structlog

from zkbridge.config.sasl import SaslSettings
from zkbridge.config.sasl_users import read_users
from zkbridge.errors import AUTH_FAILED, SESSION_CLOSED_REQUIRE_AUTH, ProtocolError
from zkbridge.jute.records import GetSASLRequest, SetSASLResponse
from zkbridge.jute.wire import JuteError
from zkbridge.protocol.replies import RefusedAnswer, encode_refused_answer, encode_reply
from zkbridge.sasl.digest_md5 import DigestMd5Exchange
from zkbridge.server.connection.connection import Connection
from zkbridge.sessions.credentials import AuthRules, sasl_credentials

_log = structlog.get_logger()

NONCE_BYTES: Final = 30
_BODY: Final = 8
_ZXID: Final = 0
"""The zxid in the header of a SASL reply. It is a constant, since the reply may overtake earlier replies."""


@final
class SaslHandler:
    """Authenticates clients by SASL against the configured users' passwords.

    If SASL is not configured, every packet is answered with a null token, and the connection stays open
    (docs/zookeeper-protocol.md#acls).
    """

    def __init__(self, settings: SaslSettings | None, auth_rules: AuthRules) -> None:
        """Reads the file of users and passwords. Raises ConfigError if the file cannot be used."""
        self._passwords: Final = None if settings is None else read_users(settings)
        self._auth_rules: Final = auth_rules
        self._is_enforced: Final = "sasl" in auth_rules.enforced_schemes
        self._keeps_refused: Final = settings is not None and settings.keeps_refused and not self._is_enforced

    def receive(self, client: Connection, xid: int, frame: bytes) -> None:
        """Answers a SASL packet at once, ahead of the client's earlier requests. Raises ProtocolError."""
        try:
            token = GetSASLRequest.decode(frame, _BODY).token
        except JuteError as error:
            raise ProtocolError(f"sasl packet: {error}") from error
        if token is None:
            raise ProtocolError("sasl packet: null token")
        if self._passwords is None:
            client.output.append(encode_reply(xid, _ZXID, SetSASLResponse(None).encode()))
            return
        exchange = client.sasl_exchange
        if exchange is None:
            exchange = DigestMd5Exchange(self._passwords, secrets.token_urlsafe(NONCE_BYTES))
            client.begin_sasl(exchange)
        verdict = exchange.receive(token)
        answer = SetSASLResponse(verdict.token).encode()
        if verdict.token is None:
            _log.info("client_auth_failed", peer=client.peer, scheme="sasl", reason=verdict.reason)
            if not self._keeps_refused:
                code = SESSION_CLOSED_REQUIRE_AUTH if self._is_enforced else AUTH_FAILED
                client.output.append(encode_refused_answer(xid, _ZXID, RefusedAnswer(code, answer)))
                client.half_close()
                return
        elif verdict.user is not None:
            client.authenticated(sasl_credentials(client.credentials, verdict.user, self._auth_rules))
        client.output.append(encode_reply(xid, _ZXID, answer))
