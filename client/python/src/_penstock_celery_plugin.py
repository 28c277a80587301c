"""Makes the `celery` command accept penstock:// URLs without loading an application.

Celery imports its plug-ins for every command. This one is outside the package, so that Penstock and gRPC are imported
only for such a URL.
"""

import click
from kombu.transport import TRANSPORT_ALIASES

TRANSPORT_ALIASES.update(penstock="penstock.celery:Transport", penstocks="penstock.celery:Transport")


@click.command("penstock", hidden=True)
def command() -> None:
    """Celery requires a plug-in to be a command."""
    raise click.UsageError("name Penstock in the broker URL instead: celery -b penstock://HOST:7423 COMMAND")
