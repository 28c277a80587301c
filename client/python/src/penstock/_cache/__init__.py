"""The client's side of the result cache: docs/guides/cache.md."""
