"""Performs the effects of the controller, and gives it facts about the members. Read `driver` first."""
