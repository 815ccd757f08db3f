"""Looks at the copies of replicated data, and switches their roles. Read `data_loss` first."""
