"""examples/junit_reports behind its nginx configuration, with penstock-worker and its report plug-in."""

from __future__ import annotations

import json
import os
import shutil
from pathlib import Path
from typing import Any

import httpx
import pytest

from browser import open_page
from services import TIMEOUT, Program, Start, until
from sites import SMALL_DISK, start_site

APP = Path(__file__).parents[1] / "examples" / "junit_reports" / "junit_api.py"
FAILURE = f'<testcase name="fails"><failure>{"frame " * 1000}</failure></testcase>'
# Stands in for the plug-in, which would finish before the test could interrupt it.
HALTING = """
echo partial > "$PENSTOCK_OUTPUT_DIR/report.html"
echo "penstock-progress: 30 read $(cat "$PENSTOCK_INPUT_DIR"/* | wc -c) bytes" >&2
until [ -e "$0" ]; do sleep 0.05; done
echo "penstock-progress: 60 rendering" >&2
exec tail -f /dev/null
"""


def start_worker(start: Start, directory: Path, handler: dict[str, Any] | None = None) -> Program:
    programs = Path(os.environ["PENSTOCK_BIN"])
    plugin = {"plugin": str(programs.parent / "lib/penstock/plugins/penstock-report.so")}
    config = directory / "worker.yaml"
    config.write_text(json.dumps({"queues": ["reports"], "handlers": [handler or plugin]}))
    return start(
        str(programs / "penstock-worker"), "--config", str(config), env=os.environ | {"TMPDIR": str(directory)}
    )


def test_a_tenant_uploads_a_file_and_only_that_tenant_gets_the_report(
    start_program: Start, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    addresses = [f"--{port}.address=127.0.0.1:0" for port in ("grpc", "http", "web")]
    program = os.environ["PENSTOCK_BROKER_PROGRAM"]
    broker = start_program(program, "--data-dir", str(tmp_path / "data"), *addresses, *SMALL_DISK)
    ports = broker.expect(r"ready grpc=(\d+) http=\d+ web=(\d+) ")
    monkeypatch.setenv("PENSTOCK_ENDPOINT", f"127.0.0.1:{ports[1]}")
    start_worker(start_program, tmp_path)
    url, api_url = start_site(start_program, APP, tmp_path, [int(ports[2])])
    with (
        httpx.Client(base_url=url, timeout=TIMEOUT) as site,
        httpx.Client(base_url=api_url, timeout=TIMEOUT, headers={"X-Tenant": "other"}) as other,
    ):

        def create(xml: str) -> str:
            uploaded = site.put("/uploads?name=a%26b.xml", content=xml).raise_for_status().json()
            return str(site.post("/reports", json=uploaded).raise_for_status().json()["id"])

        def await_field(report: str, field: str) -> Any:
            return until(lambda: site.get(f"/reports/{report}").raise_for_status().json().get(field))

        report = create(f"<testsuite>{FAILURE}</testsuite>")
        assert "a&amp;b.xml" in site.get(await_field(report, "download")).text
        assert other.get(f"/reports/{report}").status_code == 404
        assert site.get(f"/tasks/{report}/files/report.html").status_code == 404
        assert site.post("/uploads?name=a.xml", content="x").status_code == 403
        assert await_field(create("<testsuite"), "error").startswith("a&b.xml:1:1: ")


@pytest.mark.full
@pytest.mark.skipif(shutil.which("chromium") is None, reason="needs chromium")
def test_the_page_downloads_the_report_although_the_leader_and_the_worker_are_killed(
    cluster: Any, start_program: Start, tmp_path: Path
) -> None:
    status, percent = "document.getElementById('status').textContent", "document.getElementById('progress').value"
    junit, gate, report = tmp_path / "größe.xml", tmp_path / "gate", tmp_path / "downloads" / "report.html"
    size = junit.write_text(f'<testsuite name="s">{FAILURE * 1000}</testsuite>')
    worker = start_worker(
        start_program, tmp_path, {"type": "report.generate", "command": ["sh", "-c", HALTING, str(gate)]}
    )
    url, _ = start_site(start_program, APP, tmp_path, cluster.web_ports)
    leader = cluster.await_well()
    with open_page(start_program, tmp_path / "profile", url) as page:
        page.expect("typeof document.getElementById('start').onsubmit", "function")
        page.save_downloads(report.parent)
        page.choose_file("#file", junit)
        page.limit_uploads(size // TIMEOUT)  # too slow to finish
        page.run("document.getElementById('create').click()")
        page.expect(f"{status} === 'Uploading' && {percent} > 2", True)
        cluster.end(leader)
        page.limit_uploads()
        page.expect(f"{percent} + ' ' + {status}", f"30 read {size} bytes")

        cluster.start(leader)
        cluster.end(cluster.await_well())
        gate.touch()
        page.expect(f"{percent} + ' ' + {status}", "60 rendering")

        worker.kill()
        start_worker(start_program, tmp_path)
        page.expect(status, "Ready")
        page.run("document.getElementById('download').click()")
        until(report.exists)
        assert page.run(status) == "Ready", "the browser saves the report instead of showing it"
    html = report.read_text()
    assert len(html) > 2 << 20
    assert "größe.xml" in html
    assert "1,000 tests in" in html
    assert html.endswith("</html>\n")
