"""Builds the portable release artifacts for deploy/package."""
