"""The availability record: what each member has seen of each service (sans-I/O). Read `record` first."""
