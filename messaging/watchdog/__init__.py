"""Resets a node that may not go on. Read `core` first: it decides, and `device` feeds the watchdog."""
