"""Pages that the shell writes: the reference of options, and the result of a rehearsal. Read `options_page` first."""
