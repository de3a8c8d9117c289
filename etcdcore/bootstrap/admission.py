"""Assigns a member id to a joining member.

A member that has run before and lost its data gets a new id. The cluster replaces the old id in three steps:

    remove the old id -> add a member with the same URLs and role -> publish the member's name

Invariants:
1. An id is assigned only to the process that answers a request to that id's peer URL. This proves that no old process
   still runs at that URL, and keeps out a misconfigured server of another cluster.
2. The id of a member that has run before is never assigned again, because that member's votes and log are lost.
3. Completed steps are skipped, so any member can finish an interrupted replacement.
"""

import asyncio
import time
from contextlib import suppress
from typing import Final, final

from etcdcore.apply.admin_commands import member_attributes
from etcdcore.bootstrap.messages import IDENTITY_PATH, Fields, Refused, ask, decode_known_member
from etcdcore.config.initial_cluster import KnownMember, Roster
from etcdcore.errors import CoreError
from etcdcore.logs.logger import get_logger
from etcdcore.member.member import Member
from etcdcore.transport.dialer import Dialer
from etcdcore.types import MemberId

_log = get_logger()


@final
class Admission:
    """The handler with which a running member answers a joining member's request for a member id."""

    def __init__(self, member: Member, roster: Roster, dialer: Dialer) -> None:
        self._member: Final = member
        self._roster: Final = roster
        self._dialer: Final = dialer
        self._replacing: Final = asyncio.Lock()

    async def assign_member_id(self, request: Fields) -> Fields:
        """Returns a member id for the joining member that sent `request`. Raises Refused.

        If the request names an id whose data was lost, that id is first removed from the cluster and a new one is
        added.
        """
        name, nonce = str(request["name"]), str(request["nonce"])
        previous = None if request["former"] is None else decode_known_member(request["former"])
        member_id = None
        # An unused id is assigned without a majority, because the cluster may need this member to form one.
        if previous is None or previous.member_id in self._member.admin_state.members.removed:
            member_id = await self._unused_id(name, nonce)
        if member_id is None and previous is not None:
            try:
                async with self._replacing:
                    await self._replace(previous, name, nonce)
            except CoreError as error:
                raise Refused(error.text) from error
            member_id = await self._unused_id(name, nonce)
        if member_id is None:
            raise Refused(f"no unused member id of the cluster has an address at which this {name} answers")
        return {"member_id": member_id}

    async def _unused_id(self, name: str, nonce: str) -> int | None:
        unused = [
            one for one in self._member.admin.members() if one.name in (name, "") and not one.client_urls
        ]  # invariant 2
        for one in unused:
            if await self._answers_at(self._roster.urls_of(one.name, one.peer_urls), nonce):  # invariant 1
                return one.member_id
        return None

    async def _replace(self, previous: KnownMember, name: str, nonce: str) -> None:
        admin = self._member.admin
        # This proves that the others have a majority, and brings the member table up to date.
        await admin.read_index()
        old = admin.state.members.members.get(previous.member_id)
        if old is None and previous.member_id not in admin.state.members.removed:
            return  # The previous id belongs to another cluster.
        template = old or previous
        urls = self._roster.urls_of(template.name, template.peer_urls)
        if not await self._answers_at(urls, nonce):  # invariant 1
            raise Refused(
                f"the server that asks does not answer at {','.join(urls)}, where {template.name} is expected"
            )
        if old is not None:
            if self._member.is_connected(MemberId(old.member_id)):
                raise Refused(f"{old.name} is still connected as member {old.member_id:x}")
            await admin.remove_member(old.member_id)
            _log.warning("member_without_data_removed", name=old.name, member_id=f"{old.member_id:x}")
        new = next((one for one in admin.members() if one.peer_urls == template.peer_urls or one.name == name), None)
        if new is None:
            new = await admin.add_server(template.peer_urls, template.is_learner, int(time.time()))
        # The other members need the name to find the new member in their configuration. In a cluster of two voters,
        # this member cannot commit the name alone.
        if not new.name and (new.is_learner or len(admin.state.members.voters()) > 2):
            await admin.decide(member_attributes(new.member_id, name, ()))

    async def _answers_at(self, urls: tuple[str, ...], nonce: str) -> bool:
        for url in urls:
            with suppress(Refused):
                if (await ask(self._dialer, url, IDENTITY_PATH, {})).get("nonce") == nonce:
                    return True
        return False
