"""Plays the cases of tests/languages/cases with the driver of a library."""
