"""Builds the tree of resources from the configuration, with one module for each kind of resource.

Read `unpack` first.
"""
