"""Speaks to the providers of rented servers, whose networks and power switches follow only their API.

Read `table` first: it has one row for each provider. `model` has what a row can do, as single requests. `addresses`
moves an address with these requests, and `fencing.cloud` switches a server off. Only `hetzner` and `aws` import a
maker's library, and only `table.connect` imports them. So the daemon and the shell can read the table at no cost.
"""
