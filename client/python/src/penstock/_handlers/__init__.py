"""Registers functions as handlers, and maps their signatures to payloads."""
