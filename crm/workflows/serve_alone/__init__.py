"""Bring a site up on the only node that has returned. `losses` says what that may cost, and `work` does it.

Read `work` first.
"""
