"""Faults about which nobody tells Vigil. test_silent_faults.py applies the `table` to the `workloads`."""
