"""Runs the step of the set-up: `python -m agents.network.names inspect`."""

from agents.checks.step_program import serve
from agents.network.names.checks import survey

if __name__ == "__main__":
    serve(lambda _, job: survey({**job["parameters"], "key": job["password"]}, job["resource"], job["member"]))
