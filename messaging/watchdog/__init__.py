"""Resets a node that may not go on. Read `core` first: it decides, and `device` feeds the watchdog."""

from agents import offer_names

offer_names(__name__, "device")
