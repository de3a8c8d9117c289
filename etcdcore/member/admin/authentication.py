"""Checks passwords and tokens to establish a caller's identity. Permissions are checked elsewhere.

Hashing a password takes a tenth of a second by design, so it runs in threads, and successful checks are cached.

Invariants:
1. At most PASSWORDS_WAITING_MAX passwords are being hashed or queued. Further ones are refused.
2. The cache is bounded, and a password change invalidates the user's cached check.
3. A plain password never reaches the Raft log, a log line or the cache.
"""

import asyncio
import hmac
import secrets
import time
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Final, final

from etcdcore.apply.admin_commands import authenticate
from etcdcore.apply.results import AuthenticateResult
from etcdcore.auth.token_options import TokenOptionsError, parse_token_options
from etcdcore.auth.tokens import LETTERS, PREFIX_LETTERS
from etcdcore.config.errors import ConfigError
from etcdcore.config.settings import MemberConfig
from etcdcore.errors import (
    AuthenticationFailed,
    CoreError,
    InvalidAuthToken,
    NoPasswordUser,
    PasswordTooLong,
    TokenVerifyOnly,
    TooManyRequests,
)
from etcdcore.member.admin.administration import Administration
from etcdcore.text_files import read_bytes
from etcdcore.tls.pem import plain_certificates, read_pem

if TYPE_CHECKING:
    from etcdcore.auth.jwt_tokens import JwtTokens

PASSWORD_BYTES_MAX: Final = 72
"""bcrypt ignores a password's bytes beyond this length.

As in etcd, a longer password is refused when it is set, and truncated when it is checked.
"""
PASSWORDS_WAITING_MAX: Final = 256
"""The limit on passwords that are being hashed or queued: about half a minute of work for two threads."""
VERIFIED_MAX: Final = 1024
ATTEMPTS_MAX: Final = 10
"""The most times that the server checks the password for one login request.

The check is repeated if users or roles changed while it ran.
"""
_THREADS: Final = 2


@final
class Authentication:
    """Logs users in and verifies their auth tokens. The constructor raises ConfigError for invalid token options."""

    __slots__ = ("_admin", "_cost", "_jwt", "_secret", "_threads", "_verified", "_waiting_count")

    def __init__(self, admin: Administration, config: MemberConfig) -> None:
        self._admin: Final = admin
        self._cost: Final = config.bcrypt_cost
        self._jwt: Final = _open_jwt(config.auth_token)
        self._threads: Final = ThreadPoolExecutor(_THREADS, "password")
        self._waiting_count = 0
        self._secret: Final = secrets.token_bytes(32)
        self._verified: Final[dict[bytes, None]] = {}

    def close(self) -> None:
        self._threads.shutdown(wait=False, cancel_futures=True)

    def identify(self, token: str) -> tuple[str, int] | CoreError:
        """Returns an auth token's user and the auth revision at which that user was verified, or InvalidAuthToken.

        An etcd "simple" token contains a log index. The caller must first wait until that index is applied
        (`api.calls.token_wait`).
        """
        state = self._admin.state
        if self._jwt is not None:
            return self._jwt.verify(token, time.time()) or InvalidAuthToken()
        user_name = state.tokens.user_of(token)
        return InvalidAuthToken() if user_name is None else (user_name, state.auth.revision)

    async def login(self, user_name: str, password: str) -> str:
        """Checks the password and returns a token. Raises AuthNotEnabled, AuthenticationFailed or NoPasswordUser."""
        if self._jwt is not None and not self._jwt.can_sign:
            raise TokenVerifyOnly
        admin = self._admin
        await admin.read_index()
        for _ in range(ATTEMPTS_MAX):
            auth = admin.state.auth
            user = auth.check_login(user_name)
            if isinstance(user, CoreError):
                raise user
            if user.no_password:
                raise NoPasswordUser
            revision = auth.revision
            if not await self._is_password(password, user.password):
                raise AuthenticationFailed
            prefix = "" if self._jwt is not None else _random_prefix()
            result = await admin.decide(authenticate(user_name, prefix))
            assert isinstance(result, AuthenticateResult), "a login is answered by a token"
            if result.auth_revision == revision:
                if self._jwt is not None:
                    return self._jwt.sign(user_name, revision, time.time())
                return result.token
        raise AuthenticationFailed

    async def hash_password(self, password: str) -> bytes:
        """Returns the bcrypt hash that is stored instead of the password. Raises PasswordTooLong or TooManyRequests."""
        data = password.encode()
        if len(data) > PASSWORD_BYTES_MAX:
            raise PasswordTooLong
        self._admit()
        try:
            return await asyncio.get_running_loop().run_in_executor(self._threads, self._hash, data)
        finally:
            self._waiting_count -= 1

    async def _is_password(self, password: str, stored: bytes) -> bool:
        data = password.encode()
        # The digest includes the stored hash, so a changed password misses the cache. The cache holds only this keyed
        # digest, so a memory dump reveals no password.
        digest = hmac.digest(self._secret, stored + b"\0" + data, "sha256")
        if digest in self._verified:
            return True
        self._admit()
        try:
            is_right = await asyncio.get_running_loop().run_in_executor(self._threads, _compare, data, stored)
        finally:
            self._waiting_count -= 1
        if is_right:
            if len(self._verified) >= VERIFIED_MAX:
                self._verified.clear()
            self._verified[digest] = None
        return is_right

    def _admit(self) -> None:
        if self._waiting_count >= PASSWORDS_WAITING_MAX:
            raise TooManyRequests
        self._waiting_count += 1

    def _hash(self, password: bytes) -> bytes:
        import bcrypt  # Imported late, so that a server without users does not load it.

        return bcrypt.hashpw(password, bcrypt.gensalt(self._cost, b"2a"))


def _compare(password: bytes, stored: bytes) -> bool:
    import bcrypt  # Imported late, as above.

    try:
        return bcrypt.checkpw(password[:PASSWORD_BYTES_MAX], stored)
    except ValueError:
        return False  # The stored value is not a bcrypt hash, so no password matches.


def _random_prefix() -> str:
    return "".join(secrets.choice(LETTERS) for _ in range(PREFIX_LETTERS))


def _open_jwt(options_text: str) -> "JwtTokens | None":
    try:
        options = parse_token_options(options_text)
        if options.kind == "simple":
            return None
        # Imported late: PyJWT and cryptography are slow to load, and only JWT tokens need them.
        from etcdcore.auth.jwt_tokens import JwtTokens

        # Every byte of a shared secret counts, as in etcd: a line end or a byte-order mark is part of it.
        read_key = read_bytes if options.sign_method.startswith("HS") else read_pem
        public = plain_certificates(read_key(options.public_key_path)) if options.public_key_path else b""
        private = read_key(options.private_key_path) if options.private_key_path else b""
        return JwtTokens(options.sign_method, public, private, options.ttl_s)
    except (TokenOptionsError, OSError) as error:
        raise ConfigError(f"auth_token cannot be used: {error}") from error
