"""Writes the results of the policy engine as text: the summary of a transition, scores, simulations, and the status.

Read `summary` first.
"""
