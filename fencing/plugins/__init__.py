"""Vigil's own fence agents. The files without an ending are programs. Read `fence_vigil_lab` first."""
