"""The driver's sources of files, as tests/languages/README.md defines them."""

from __future__ import annotations

import base64
import io
from typing import Any

from penstock import Upload

Json = dict[str, Any]


class _Unseekable:
    def __init__(self, data: bytes) -> None:
        self.read = io.BytesIO(data).read


def source_of(source: Json) -> Upload:
    content: Any
    if "file" in source:
        content = {"content_type": "", **source["file"], "size": int(source["file"].get("size", 0))}
    elif "path" in source:
        content = source["path"]
    elif "reader" in source:
        content = _Unseekable(base64.b64decode(source["reader"]))
    else:
        content = base64.b64decode(source.get("data", ""))
    return Upload(content, content_type=source.get("content_type"))
