"""Applies `settings.PENSTOCK` to the default client."""

from __future__ import annotations

from typing import Any

from django.apps import AppConfig
from django.core.signals import setting_changed

from penstock._producer import defaults
from penstock._producer.client import Client
from penstock.django._settings import read_settings


class PenstockConfig(AppConfig):
    name = "penstock.django"
    label = "penstock"

    def __init__(self, *args: Any) -> None:
        super().__init__(*args)
        # Not in ready(): models and earlier apps may ask for the default client before that.
        _configure()
        setting_changed.connect(_configure)


def _configure(setting: str = "PENSTOCK", **_: Any) -> None:
    if setting == "PENSTOCK":
        read_settings()  # report mistakes at startup
        defaults.configure(lambda: Client(**read_settings().client))
