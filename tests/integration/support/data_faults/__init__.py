"""Makes faults in a lab with a replicated database, and judges from outside what becomes of the data.

plans     the steps of a trial, and random trials from a seed
stores    connections to the databases
clients   the recording clients
services  sets a database up, and says what it promises
administrator  what a person does to PostgreSQL
mariadb   the burdens of MariaDB. `mariadb_administrator` is what a person does to it
folders   a service that writes files, what a person does to it, and the checks. `uploads` is its server
site      the lab and its faults
trial     carries out the steps, and judges them. `checks` names what can be wrong
year      a whole site: an application, its database, a container and an alert
"""
