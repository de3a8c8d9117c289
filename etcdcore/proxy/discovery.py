"""Finds a cluster's endpoints in DNS SRV records: `_etcd-client._tcp.<domain>`, and `_etcd-client-ssl` for TLS."""

from dataclasses import dataclass

import dns.asyncresolver
import dns.exception
import dns.resolver


class DiscoveryError(Exception):
    """DNS discovery found no endpoint. The message lists the names that were queried."""


@dataclass(frozen=True, slots=True)
class FoundEndpoint:
    host: str
    port: int
    priority: int
    weight: int
    is_secure: bool

    @property
    def address(self) -> str:
        return f"{self.host}:{self.port}"


async def discover(
    domain: str, name: str = "", *, insecure: bool = True, resolver: dns.asyncresolver.Resolver | None = None
) -> list[FoundEndpoint]:
    """Looks up an etcd cluster's endpoints in the domain's DNS SRV records. Raises DiscoveryError if there are none.

    Endpoints with TLS come first. Endpoints without TLS are included only if `insecure` is set. `name` selects one of
    several clusters in a domain: with "a", the TLS records are those of `_etcd-client-ssl-a._tcp.<domain>`.
    """
    found: list[FoundEndpoint] = []
    suffix = f"-{name}" if name else ""
    services = [(f"_etcd-client-ssl{suffix}._tcp.{domain}", True)]
    if insecure:
        services.append((f"_etcd-client{suffix}._tcp.{domain}", False))
    dns_resolver = resolver or dns.asyncresolver.get_default_resolver()
    causes: list[str] = []
    for service, is_secure in services:
        try:
            answer = await dns_resolver.resolve(service, "SRV")
        except (dns.resolver.NXDOMAIN, dns.resolver.NoAnswer):
            causes.append(f"{service} has no SRV record")
        except dns.exception.DNSException as error:
            causes.append(f"{service}: {error}")
        else:
            for record in answer:
                host = record.target.to_text(omit_final_dot=True)
                found.append(FoundEndpoint(host, record.port, record.priority, record.weight, is_secure))
    if not found:
        raise DiscoveryError(f"found no endpoints for {domain}: {'; '.join(causes)}")
    return found
