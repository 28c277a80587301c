"""The page's API. It handles only file handles and links; nginx passes the files themselves to and from the broker."""

from pathlib import Path
from typing import Annotated
from urllib.parse import urlsplit

from fastapi import FastAPI, Header, HTTPException
from fastapi.responses import FileResponse
from pydantic import BaseModel, Field

import penstock
from penstock import errors

QUEUE = "reports"

app = FastAPI()
client = penstock.default_client().as_async()

# nginx sets this header. Replace it with your own authentication.
Tenant = Annotated[str, Header(alias="X-Tenant", min_length=1)]


class Uploaded(BaseModel):
    """The broker's response to an upload."""

    name: str
    content_type: str = Field(alias="contentType")
    size: int = Field(default=0, ge=0)
    sha256: str
    file_id: str = Field(alias="fileId")


@app.get("/")
async def page() -> FileResponse:
    return FileResponse(Path(__file__).with_name("index.html"))


@app.post("/reports")
async def create(tenant: Tenant, uploaded: Uploaded) -> dict[str, str]:
    try:
        file = penstock.File(**uploaded.model_dump())
        task = await client.enqueue(
            QUEUE, "report.generate", {"title": file.name}, files={file.name: file}, group=tenant
        )
    except errors.InvalidArgument as error:
        raise HTTPException(400, str(error)) from None
    return {"id": task}


@app.get("/reports/{report_id}")
async def status(tenant: Tenant, report_id: str) -> dict[str, str | float]:
    try:
        task = await client.get(report_id)
    except errors.NotFound, errors.InvalidArgument:
        raise HTTPException(404) from None
    if (task.queue, task.group) != (QUEUE, tenant):
        raise HTTPException(404)
    if task.files:
        link = await client.file_link(task.id, "report.html", lifetime=3600)
        return {"percent": 100, "text": "Ready", "download": urlsplit(link.url).path}
    if task.finished:
        error = task.attempts[-1].error if task.attempts else None
        return {"error": error.message if error else "The report was cancelled"}
    if task.progress:
        return {"percent": task.progress.percent, "text": task.progress.text}
    return {"percent": 0, "text": "Queued"}
