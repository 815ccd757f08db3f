"""Runs systemd units as resources, and watches them. Read `units` first."""
