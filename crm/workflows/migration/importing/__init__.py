"""Translates configurations of other cluster managers to Vigil's. Read `detect` first.

Theory of operation. Each system has a module that reads its files (text in, values out) and gives an `ImportResult`:
nodes, settings of vigil.toml, statements of the configure language, and notes. Each setting is translated, or a note
names it with its line. The readers mark the settings that they have translated, and `keywords` reports the rest, with
tables from the old systems' manuals. `verified` checks the result before it is shown. This package changes nothing in a
cluster.

    detect            finds the system of a file
    texts, result     files as people save them; the values of an import
    keywords, tables  what becomes of each keyword in the manuals; `keyword_pages` writes the reference pages
    heartbeat         ha.cf, haresources, authkeys
    corosync          corosync.conf
    cman, rgmanager   cluster.conf, parsed by `elements`; its services
    keepalived        keepalived.conf, parsed by `expand` and `blocks`; `virtual_servers` has the load balancing
    invalid           values that keepalived ignores
    write, verified   vigil.toml and site.crm; their check
"""
