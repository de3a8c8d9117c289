"""Clusters whose members each have a roster: a list of all members by name, with addresses that may differ by list.

Nobody tells such a member whether its cluster is new. `newcomer` (read it first) finds that out for a member without
data. Newcomers meet in `founders` and agree by `ballots`. In `admission` a running member gives a newcomer its place,
and `former_place` remembers a place while it is replaced. `questions` carries what they ask each other. `differences`
compares a roster with the stored members.
"""
