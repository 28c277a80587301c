"""Creates AWS clients that use only a local endpoint, and never this machine's AWS configuration or credentials."""

import functools
import os
from typing import Any, NamedTuple
from urllib.parse import urlsplit

import boto3
from botocore.config import Config

from harness.waiting import LIMIT

REGION = "us-east-1"


class Credentials(NamedTuple):
    access_key: str = "test"
    secret_key: str = "test"


DUMMY = Credentials()


def environment(endpoint: str, credentials: Credentials = DUMMY) -> dict[str, str]:
    """The complete environment of a process that uses an AWS SDK."""
    _require_loopback(endpoint)
    inherited = {name: value for name, value in os.environ.items() if not name.lower().endswith("_proxy")}
    return inherited | {
        "AWS_ENDPOINT_URL": endpoint,
        "AWS_ACCESS_KEY_ID": credentials.access_key,
        "AWS_SECRET_ACCESS_KEY": credentials.secret_key,
        "AWS_REGION": REGION,
        "AWS_DEFAULT_REGION": REGION,
    }


def client(endpoint: str, credentials: Credentials = DUMMY, ca_file: str | None = None, **config: Any) -> Any:
    """A boto3 SQS client that neither validates nor retries, unless `config` (botocore's Config) says otherwise."""
    _require_loopback(endpoint)
    defaults = {
        "region_name": REGION,
        "parameter_validation": False,
        "retries": {"total_max_attempts": 1},
        "read_timeout": LIMIT,
        "proxies": {},
    }
    return _session().client(
        "sqs",
        endpoint_url=endpoint,
        aws_access_key_id=credentials.access_key,
        aws_secret_access_key=credentials.secret_key,
        verify=ca_file,
        config=Config(**(defaults | config)),
    )


@functools.cache
def _session() -> Any:
    return boto3.Session()


def _require_loopback(endpoint: str) -> None:
    if urlsplit(endpoint).hostname not in ("127.0.0.1", "localhost"):
        raise ValueError(f"endpoint {endpoint!r} is not local; use 127.0.0.1 or localhost")


for _name in [name for name in os.environ if name.startswith("AWS_")]:
    del os.environ[_name]
os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
os.environ |= dict.fromkeys(("AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE", "BOTO_CONFIG"), os.devnull)
