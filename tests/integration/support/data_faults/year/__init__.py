"""Lets the driver live a year of a whole site: the application `shop`, its database `db`, and the container `wiki`.

shop      the application
outside   its clients, and the receiver of the alerts
building  installs the machines, and sets the site up with a user's commands
judge     compares health, exit codes and alerts with what the clients saw (no I/O)
watching  records one trial for the judge, and compares the data
work      the steps
"""
