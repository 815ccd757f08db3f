"""The network API: a separate process that serves users with certificates over gRPC.

It sends their requests to this node's daemon in their name.
"""
