"""Messaging: heartbeats, membership, ordered messages and quorum.

Read `membership.node` first: it is the core of one node, without I/O, and passes each event to the parts. `membership.failure_detector`
decides which nodes are alive, `membership.views` agrees on views, `membership.ordering` orders the messages of a view, and `quorum.votes`
counts votes. `tiebreak/` decides even splits. `daemon.main` connects the core with `links/`, the disk and the clock. crm
connects through `client`.
"""
