"""The worker: its session with the broker, and the attempts that it runs."""
