"""What can go wrong in a case, and how long anything is waited for."""

LIMIT = 20.0
"""Seconds after which something that is waited for is taken not to come. It only ends what would hang."""


class Problem(Exception):
    """Why a case failed, in one line."""


class BadCase(Exception):
    """A case that is written wrongly, in one line."""


def short(text: str, most: int = 400) -> str:
    """The text, without its middle if it is long."""
    if len(text) <= most:
        return text
    half = most // 2
    return f"{text[:half]} [... {len(text) - 2 * half} more ...] {text[-half:]}"
