"""Finds the reasons of the policy engine's decisions, and describes them. `crm.policy.explain` makes answers of them.

Read `placement` first.

- Where a resource runs: `placement` finds what keeps it off a node, `conflict` the constraints that leave it no node.
- What the transition does: `planned` has sentences about a resource, `causes` a reason for each action.
- Parts of sentences: `words` describes a score change or a node, `hands_off` why the cluster leaves a resource alone,
  `outcomes` the result of an operation.
- `facts` looks up what a user can check: attribute values, the place of a setting, an agent's message.
"""
