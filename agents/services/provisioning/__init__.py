"""Builds a server for a service from the server that runs it. Read `manifest` first.

    manifest    the value of all that a service needs
    learning    makes it on the node of the service, and changes nothing
    applying    compares it with this node, and adds what is missing. It can be repeated
    session     does both between two members; `__main__` is its step
    choosing    decides which files of this node may be replaced
    catalog     asks dpkg or rpm what is installed
    installers  apt, dnf and zypper
    holding     keeps an installation from starting anything
    accounts    users and groups
    files       reads and writes files as root, in folders that an application may control

docs/internals/decisions/0188-the-second-server.md has the reasons.
"""
