"""The fence agent `fence_vigil_cloud`, which switches rented servers off through their provider's API.

Read `switch` first: it has the rules. `agent` reads the options, and finds the server on which it runs.
"""
