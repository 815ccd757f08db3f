"""The arithmetic of votes, and the forecasts and risks that follow from it. Read `votes` first."""
