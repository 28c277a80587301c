"""The programs and values of payloads_test.py."""
