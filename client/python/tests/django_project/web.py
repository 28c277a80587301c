"""A WSGI application that also enqueues while it is loaded."""

import os

from django.core.wsgi import get_wsgi_application
from django.db import transaction
from django.http import HttpRequest, HttpResponse
from django.urls import path

import penstock
from penstock.django import enqueue_on_commit

os.environ["DJANGO_SETTINGS_MODULE"] = "settings"
os.environ["EXTRA_SETTINGS"] = '{"ROOT_URLCONF": "web"}'
application = get_wsgi_application()
task = penstock.NewTask("notes", "read")
penstock.default_client().enqueue(task)


@transaction.atomic
def sync_view(request: HttpRequest) -> HttpResponse:
    enqueue_on_commit(task)
    return HttpResponse()


async def async_view(request: HttpRequest) -> HttpResponse:
    return HttpResponse(await penstock.default_client().as_async().enqueue(task))


urlpatterns = [path("sync", sync_view), path("async", async_view)]
