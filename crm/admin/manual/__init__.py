"""The manual as an installation has it: pages for the terminal, and a site for the browser. Read `topics` first."""
