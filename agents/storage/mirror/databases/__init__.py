"""Carries the embedded databases of a mirror as moments, which `agents.storage.moments` takes.

| module | job |
|---|---|
| `database_watch` | recognises stores while the application runs |
| `moment_source` | says when a moment is owed, and takes it. Read this first |
| `moment_pieces`, `named_rights` | send its changed blocks and its owners |
| `moment_spare`, `redo_log` | receive it, and write it in one step |
| `kept_databases` | chooses among the whole copies that `crm files` can restore |
"""
