"""The page's API. The text itself goes from the broker to the browser, so this process holds no open streams."""

from pathlib import Path
from typing import Annotated
from urllib.parse import urlsplit

from fastapi import Body, Depends, FastAPI, Header, HTTPException
from fastapi.responses import FileResponse

import penstock
from penstock import errors
from reports import QUEUE, estimate_cost, write_report

app = FastAPI()
client = penstock.default_client().as_async()

# nginx sets this header. Replace it with your own authentication.
Tenant = Annotated[str, Header(alias="X-Tenant", min_length=1)]


async def own_report(report_id: str, tenant: Tenant) -> str:
    try:
        task = await client.get(report_id)
    except errors.NotFound, errors.InvalidArgument:
        raise HTTPException(404) from None
    if (task.queue, task.group) != (QUEUE, tenant):
        raise HTTPException(404)
    return task.id


OwnReport = Annotated[str, Depends(own_report)]


@app.get("/")
async def page() -> FileResponse:
    return FileResponse(Path(__file__).with_name("index.html"))


@app.post("/reports")
async def create(
    tenant: Tenant, topic: Annotated[str, Body(embed=True, min_length=1, max_length=500)]
) -> dict[str, str]:
    return {"id": await client.enqueue(write_report.with_args(topic), group=tenant, cost=estimate_cost(topic))}


@app.post("/reports/{report_id}/link")
async def link(report: OwnReport) -> dict[str, str]:
    signed = await client.stream_link(report, lifetime=3600)
    return {"path": urlsplit(signed.url).path}


@app.post("/reports/{report_id}/decision", status_code=204)
async def decide(report: OwnReport, approved: Annotated[bool, Body(embed=True)]) -> None:
    try:
        await client.signal(report, "decision", approved)
    except errors.FailedPrecondition:
        raise HTTPException(409, "the report is already finished") from None
