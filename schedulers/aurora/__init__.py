"""Aurora jobs: services, batch jobs and cron jobs that `.aurora` files describe."""
