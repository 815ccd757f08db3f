"""Machines that are not members: `vigil-remote`, its executor, and the connection to members. Read `machine` first."""
