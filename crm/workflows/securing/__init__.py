"""`crm cluster secure`: encrypts and closes the services of `crm.health.exposures`. Read `work` first."""
