"""A program written against release 501a52c: two listeners take the note, one of them under another name.

Usage: python listens_for_notes.py DATA_DIR. What it prints is compared with what it printed on that release.
"""

import asyncio
import sys
from pathlib import Path

from etcdcore import Member, MemberConfig, Proposal, Put, RevisionListener, Txn


class Listener(RevisionListener):
    def revision_applied(self, revision, events, proposal, note):
        print("first", revision, note)

    def wants_known_changes(self):
        return False

    def note_applied(self, revision, note, proposal):
        print("note", revision, note)

    def batch_applied(self):
        pass

    def leases_expired(self, lease_ids):
        return []

    def write_state_changed(self, error):
        pass

    def member_failed(self, error):
        print("failed", repr(error))


class Renaming(Listener):
    def revision_applied(self, number, changes, cause, remark):
        print("second", number, remark)


class Write(Proposal):
    def __init__(self, is_known):
        self.is_known = is_known
        self.answer = asyncio.get_running_loop().create_future()

    def knows_changes(self):
        return self.is_known

    def applied(self, result):
        self.answer.set_result(f"applied {type(result).__name__}")

    def dropped(self, error, is_decided):
        self.answer.set_result(f"dropped {error!r}")


async def main(data_dir):
    member = Member.open(MemberConfig(data_dir, segment_bytes=1 << 20))
    async with asyncio.TaskGroup() as group:
        group.create_task(member.serve())
        await member.wait_writable()
        member.subscribe(Listener())
        member.subscribe(Renaming())
        for operations, is_known in (([Put(b"a", b"1")], False), ([], False), ([Put(b"a", b"2")], True)):
            write = Write(is_known)
            member.submit(Txn([], operations, [], note=b"why"), write)
            print(await write.answer)
        await member.stop()


asyncio.run(main(Path(sys.argv[1])))
