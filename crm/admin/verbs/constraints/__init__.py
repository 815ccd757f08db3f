"""Moves and bans resources, and describes the constraints that place them. Read `moves` first."""
