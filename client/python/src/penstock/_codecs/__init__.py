"""Converts between Python values and JSON. One codec per annotation does both directions, so that they agree."""
