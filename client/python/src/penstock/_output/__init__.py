"""Output streams, and the cost reports that are flushed with them."""
