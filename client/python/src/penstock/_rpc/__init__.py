"""Connections to brokers, and the calls and streams on them."""
