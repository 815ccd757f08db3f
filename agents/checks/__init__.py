"""The conditions that a service demands of a machine. A set-up refuses by them, and the cluster keeps checking them."""
