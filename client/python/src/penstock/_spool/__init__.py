"""The producer spool. docs/internals/spool-format.md specifies its files and protocol."""
