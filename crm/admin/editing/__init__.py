"""Edit the configuration without input and output. The shell and the console build on this package.

Read `configuration` first.

`grammar` reads and writes the configure language. `configuration.Configuration` is a copy of the CIB that is being
edited. `crm.forecast.review` judges the result before its commit: errors, traps, and what the cluster would do.
"""
