"""Convert a Vigil cluster to the two files that corosync and Pacemaker read. Read `pacemaker_cib` first.

Theory of operation. `corosync_conf` and `pacemaker_cib` are pure functions. They return a text or a document, and a
line for each setting that has no counterpart there, so that nothing is dropped silently. `crm export` prints or writes
both.

    corosync_conf    from vigil.toml        pacemaker_cib    from the CIB, with pacemaker_syntax
"""
