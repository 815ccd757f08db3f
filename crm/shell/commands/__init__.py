"""Commands of the shell, with one module for each level. Read `resource` first.

`crm resource` is in the module `resource`. `crm cluster` has a package of its own, `crm.shell.cluster`.

A command reads its options, calls a function of `crm.admin.verbs`, and prints the result. To add one, write a function
with `@app.command()` into the module of its level.
"""
