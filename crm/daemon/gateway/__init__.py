"""The network API: a separate process that serves users with certificates over gRPC. Read `service` first.

It sends their requests to this node's daemon in their name.
"""
