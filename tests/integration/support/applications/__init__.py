"""Real applications under `crm protect`. docs/internals/testing.md describes the method."""
