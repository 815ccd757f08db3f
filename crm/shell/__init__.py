"""Implement the `crm` command, with which people see, configure and control a cluster. Read `main` first.

Theory of operation. `main` parses the command line with a tree of typer applications. Each level is one module of
`commands`, imported only when it is used, so that `crm status` starts quickly. Without a command `crm` is interactive:
it has the same tree, a prompt and completion (`prompt`).
Commands reach the cluster through a `session.Session`: either the live cluster through the local API, or a CIB file
(`CIB_file`). Tests use the latter.
`crm.admin.editing` has the configure language, edits a CIB as statements, and checks the result before a commit.
`status` reads a CIB and the daemon's report into a model and draws it.

The shell takes no decisions for the cluster. It asks, shows, and writes the CIB.
"""
