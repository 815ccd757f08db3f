"""The pages of the console, one module for each. Read `overview` first.

A page collects the values for its template. Answers about the cluster come from `crm.admin.verbs`,
`crm.forecast.rehearsal` and `crm.policy`.
"""
