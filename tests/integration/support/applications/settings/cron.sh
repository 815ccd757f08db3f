# The test of cron jobs has its own settings.
