"""The arithmetic of votes, and the forecasts and risks that follow from it. Read `votes` first."""

from agents import offer_names

offer_names(__name__, "votes")
