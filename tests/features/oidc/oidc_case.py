"""A broker that trusts a test issuer."""

import hashlib
import json
import tempfile
from pathlib import Path

from harness.broker import Case, Refused
from harness.issuer import Issuer

RULES = [
    {"who": ["root", "oidc:corp:ann"], "queues": ["*"], "rights": ["all"]},
    {"who": ["group:corp:producers"], "queues": ["q"], "rights": ["enqueue"]},
    {"who": ["group:corp:CN=Readers, DC=example"], "queues": ["q"], "rights": ["read"]},
]


def access_text(issuers, rules=RULES, root_token="root"):
    token = {"who": "root", "sha256": hashlib.sha256(root_token.encode()).hexdigest(), "ends": "2999-01-01"}
    return json.dumps({"issuers": issuers, "rules": rules, "tokens": [token]}, indent=1)


class OidcCase(Case):
    def setUp(self):
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.file = self.directory / "access.yaml"
        self.issuer = self.new_issuer()

    def new_issuer(self, tls=None):
        issuer = Issuer(tls)
        self.addCleanup(issuer.close)
        return issuer

    def configure(self, *issuers, **sections):
        draft = self.directory / "draft"
        draft.write_text(access_text(issuers, **sections))
        draft.replace(self.file)

    def start(self, *options, **settings):
        self.configure(self.issuer.entry(**settings))
        self.b = self.broker("--access.file", str(self.file), *options)

    def who(self, token):
        """Returns the principal, or the status code."""
        try:
            return self.b.grpc("GetCaller", token=token)["name"]
        except Refused as error:
            return error.code

    def rejects(self, token, words, code="unauthenticated"):
        for call in (self.b.grpc, self.b.web):
            self.assertIn(words, Case.refused(self, code, call, "GetCaller", token=token))

    def follow(self, token):
        """Returns an open server stream."""
        stream = self.enterContext(self.b.grpc_stream("FollowAudit", token=token))
        next(stream)
        return stream

    def closes(self, stream):
        Case.refused(self, "unavailable", list, stream)
