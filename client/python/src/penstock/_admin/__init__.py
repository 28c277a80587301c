"""The clients' calls about queues, schedules, throttles and bulk jobs."""
