"""The settings against which clients' write requests are validated."""

from typing import Final, final

from zkbridge.tree.acl import Credentials


@final
class PlanRules:
    """The settings that limit clients' writes: TTL znodes, quotas and ACL schemes."""

    __slots__ = ("acl_schemes", "any_sasl_user", "enforces_quota", "is_ttl_enabled")

    def __init__(
        self, *, is_ttl_enabled: bool, enforces_quota: bool, acl_schemes: frozenset[str], any_sasl_user: str = ""
    ) -> None:
        self.is_ttl_enabled: Final = is_ttl_enabled
        self.enforces_quota: Final = enforces_quota
        self.acl_schemes: Final = acl_schemes
        self.any_sasl_user: Final = any_sasl_user

    def apply_sasl_rule(self, forwarded: Credentials) -> Credentials:
        """Returns a forwarded request's credentials with this server's `any_sasl_user` setting added.

        The setting names a SASL user whose permissions apply to every SASL user. It is not forwarded with the request.
        """
        if not self.any_sasl_user:
            return forwarded
        return Credentials(forwarded.added, forwarded.is_super, self.any_sasl_user)
