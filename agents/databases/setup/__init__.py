"""Prepares the machines for a replicated database, on behalf of its wizard. Read `job` first.

Theory of operation. Each kind of database has a module with the same steps. The daemon runs each step as a process.

    inspect   on every server: changes nothing, and finds the obstacles and whether there are data
    offer     on the first primary: takes the database from its own service, and lets the others copy it
    copy      on the other servers: sets their data aside, and gets those of the first primary
    finish    on every server, also after a failure: stops the database, so that the cluster can start it

No step deletes data. All of them can be repeated after an interruption.
"""
