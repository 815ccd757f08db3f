"""What all parts of the crm use: clocks, tasks, settings, and the other members. Read `group` first."""
