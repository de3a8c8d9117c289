"""Injects faults into real servers under client load, and then checks the clients' histories.

    network, delay_line, disk   a network namespace and a file system for each server
    members, cluster            one class for each kind of server, and a cluster of them
    injections, upkeep          the faults, and an operator's maintenance tasks
    clients, *load              clients that record their requests and the replies
    *judge, checker/            the checks of the histories, including porcupine's linearizability check
    run                         the main loop (`make torture`); start reading here

The network namespaces have no route out of this machine. A killed run leaves namespaces, mounts and servers behind, and
the next run removes them first. This package may import from `integration.durability`.
"""
