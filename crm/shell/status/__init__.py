"""Draw the state of the cluster for `crm status`. Read `render` first.

Theory of operation. `read` makes a `ClusterStatus` (`model`, plain values) from a CIB, and from the daemon's report if
there is one. The policy engine (`crm.policy.state`) interprets the status section. `render` draws the model for a
terminal of any width, with or without colours. `watch` draws it again after each event. `model`, `read` and `render` do
no input or output.
"""
