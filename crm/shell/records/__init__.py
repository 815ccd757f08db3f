"""Records on this node: policy engine inputs, events, and earlier configurations. Read `versions` first."""
