"""A function for Google's functions-framework that checks signatures with the official verifier."""

import os

import flask
import functions_framework
from standardwebhooks import Webhook, WebhookVerificationError


@functions_framework.http
def greet(request: flask.Request) -> flask.typing.ResponseReturnValue:
    try:
        person = Webhook(os.environ["WEBHOOK_SECRET"]).verify(request.get_data(), dict(request.headers))
    except WebhookVerificationError:
        return "invalid signature", 401
    return {"greeting": f"Hello, {person['name']}"}
