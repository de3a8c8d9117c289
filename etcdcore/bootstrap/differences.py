"""Compares the configured member list (the roster) with the members stored in a data directory."""

from collections.abc import Sequence

from etcdcore.apply.members import ClusterMember
from etcdcore.config.initial_cluster import Roster


def roster_differences(roster: Roster, stored: Sequence[ClusterMember], own_id: int) -> list[str]:
    """Returns a sentence for each difference between the configured members (`roster`) and the stored members."""
    if len(stored) == 1 and not roster.others:
        return []  # A single member takes its name and address from the roster.
    found = []
    listed = {one.name: one for one in roster.members}
    for member in stored:
        urls, is_own = ",".join(member.peer_urls), member.member_id == own_id
        if is_own and member.name not in ("", roster.own_name):
            found.append(f"this server is configured as {roster.own_name}, but its data is that of {member.name}")
        by_url = (one.name for one in listed.values() if set(one.peer_urls) == set(member.peer_urls))
        entry = listed.pop(member.name or next(by_url, roster.own_name if is_own else ""), None)
        if entry is None:
            found.append(f"{member.name or 'a server'} at {urls} is a member, but is not configured")
            continue
        if set(entry.peer_urls) != set(member.peer_urls) and not (is_own and roster.is_own_url_guessed):
            found.append(f"{entry.name} is stored at {urls}, but configured at {','.join(entry.peer_urls)}")
        if entry.is_learner != member.is_learner:
            found.append(f"{entry.name} has {'no' if member.is_learner else 'a'} vote, but is configured otherwise")
    return found + [f"{name} is configured, but is no member" for name in listed]
