"""The clients, and their calls about tasks."""
