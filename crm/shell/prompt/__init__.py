"""Interactive shell: the prompt, its completion, and scripts of commands. Read `interactive` first."""
