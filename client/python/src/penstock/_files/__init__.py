"""The input and output files of tasks: docs/files.md."""
