"""A program written against release 7274204: it embeds a member, subscribes a listener and submits proposals.

Usage: python embeds_a_member.py DATA_DIR. What it prints is compared with what it printed on that release.
"""

import asyncio
import sys
from pathlib import Path
from random import Random

from etcdcore import ConfigError, Member, MemberConfig, Proposal, Put, RevisionListener, ServerConfig, Txn
from etcdcore.member.state.recovery import open_parts
from etcdcore.raft.messages import CHANGE_ADD_LEARNER, ConfChange, ConfChangeV2


class Listener(RevisionListener):
    def __init__(self):
        self.wants_all = True

    def wants_brief(self):
        return self.wants_all

    def revision_applied(self, revision, events, proposal):
        super().revision_applied(revision, events, proposal)
        print("revision", revision, len(events), type(proposal).__name__)

    def batch_applied(self):
        pass

    def leases_expired(self, lease_ids):
        return []

    def write_state_changed(self, error):
        print("write state", error)

    def member_failed(self, error):
        print("failed", repr(error))


class Write(Proposal):
    def __init__(self):
        self.answer = asyncio.get_running_loop().create_future()

    def applied(self, result):
        self.answer.set_result(f"applied {type(result).__name__}")

    def dropped(self, error, is_decided):
        self.answer.set_result(f"dropped {error!r}")


class BriefWrite(Write):
    def is_brief(self):
        return True

    def written(self, revision):
        self.answer.set_result(f"written {revision}")


async def submit(member, command, proposal):
    member.submit(command, proposal)
    print(await proposal.answer)


async def use(member):
    txn = Txn([], [Put(b"a", b"1"), Put(b"b", b"2")], [])
    listener = Listener()
    print("subscribed at", member.subscribe(listener))
    await submit(member, txn, Write())
    await submit(member, txn, BriefWrite())
    listener.wants_all = False
    await submit(member, txn, BriefWrite())
    await submit(member, txn, Write())
    await submit(member, Put(b"c", b"3"), BriefWrite())
    member.unsubscribe(listener)
    await submit(member, txn, Write())

    change = Write()
    member.propose_conf_change(change=ConfChangeV2((ConfChange(CHANGE_ADD_LEARNER, 7),)), proposal=change)
    print(await change.answer, 7 in member.raft_status().progress)
    member.transfer_leadership(target=member.member_id)
    print("leads", member.is_leader)


async def main(data_dir):
    config = MemberConfig(data_dir, "old", 10, segment_bytes=1 << 20)
    member = Member(config, open_parts(config, None, None), Random(1))
    async with asyncio.TaskGroup() as group:
        group.create_task(member.serve())
        await member.wait_writable()
        await use(member)
        await member.stop()


asyncio.run(main(Path(sys.argv[1])))
for cluster in ("", "default=http://localhost:2380", "other=http://localhost:2380", "default=http://localhost:1"):
    try:
        ServerConfig(initial_cluster=cluster).check_new_cluster()
        print("accepted")
    except ConfigError as error:
        print(str(error).partition(";")[0])
