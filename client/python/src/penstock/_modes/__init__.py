"""Lets one coroutine serve both threads and event loops."""
