"""Spares the clients of a service the errors and the waits of a move. Read `holds` first.

holds        decides for how long an address lets new connections wait (without I/O)
hold_rules   the holds as rules for nftables
connections  reads the open connections of an address from the kernel
tickle       makes the clients of a lost node notice that their connections are gone
"""
