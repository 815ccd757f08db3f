"""Tree of commands: its levels, short forms, and replacements for commands of crmsh. Read `tree` first."""
