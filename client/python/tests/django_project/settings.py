"""The project that ../test_django.py runs in subprocesses. EXTRA_SETTINGS is a JSON object of overrides."""

import json
import os

SECRET_KEY = "test"
INSTALLED_APPS = ["notes", "penstock.django"]
DATABASES = {alias: {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"} for alias in ("default", "other")}
DEFAULT_AUTO_FIELD = "django.db.models.AutoField"
TIME_ZONE = "Asia/Tokyo"
# Like a production address, which the test helpers must override.
PENSTOCK = {"ENDPOINT": os.environ["PENSTOCK_ENDPOINT"]}
TASKS = {
    "default": {"BACKEND": "penstock.django.backend.PenstockBackend", "QUEUES": ["default", "urgent"]},
    "retrying": {
        "BACKEND": "penstock.django.backend.PenstockBackend",
        "OPTIONS": {"max_attempts": 3, "initial_backoff": 0.001},
    },
}
globals().update(json.loads(os.environ.get("EXTRA_SETTINGS", "{}")))
