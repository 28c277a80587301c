"""Writes the license notices and the CycloneDX software bill of materials (SBOM)."""

import json
import uuid
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

from .tools import copy, write

SBOM = "share/penstock/sbom.cdx.json"
NOTICES = "share/penstock/licenses"

# The main license of what we ship from each source package. Debian's copyright files also cover tools and tests, and
# many are not machine-readable. tests/release/artifacts/contents_test.py fails if a new dependency has no entry.
LICENSES = {
    "abseil": "Apache-2.0",
    "brotli": "MIT",
    "bzip2": "bzip2-1.0.6",
    "c-ares": "MIT",
    "ca-certificates": "MPL-2.0",
    "cjose": "MIT",
    "cli11": "BSD-3-Clause",
    "curl": "curl",
    "cyrus-sasl2": "BSD-Attribution-HPND-disclaimer",
    "e2fsprogs": "MIT",
    "expat": "MIT",
    "fmtlib": "MIT",
    "gcc": "GPL-3.0-or-later WITH GCC-exception-3.1",
    "gcc-12": "GPL-3.0-or-later WITH GCC-exception-3.1",
    "gflags": "BSD-3-Clause",
    "glibc": "LGPL-2.1-or-later",
    "gmp": "LGPL-3.0-or-later OR GPL-2.0-or-later",
    "gnutls28": "LGPL-2.1-or-later",
    "grpc": "Apache-2.0 AND BSD-3-Clause",
    "jansson": "MIT",
    "jemalloc": "BSD-2-Clause",
    "keyutils": "LGPL-2.0-or-later",
    "krb5": "MIT",
    "libffi": "MIT",
    "libidn2": "LGPL-3.0-or-later OR GPL-2.0-or-later",
    "libmicrohttpd": "LGPL-2.1-or-later",
    "libpsl": "MIT",
    "librabbitmq": "MIT",
    "librdkafka": "BSD-2-Clause",
    "libssh2": "BSD-3-Clause",
    "libtasn1-6": "LGPL-2.1-or-later",
    "libunistring": "LGPL-3.0-or-later OR GPL-2.0-or-later",
    "libzstd": "BSD-3-Clause OR GPL-2.0-only",
    "lz4": "BSD-2-Clause",
    "mariadb": "LGPL-2.1-or-later",
    "nettle": "LGPL-3.0-or-later OR GPL-2.0-or-later",
    "nghttp2": "MIT",
    "nlohmann-json3": "MIT",
    "openldap": "OLDAP-2.8",
    "openssl": "Apache-2.0",
    "p11-kit": "BSD-3-Clause",
    "postgresql-15": "PostgreSQL",
    "preact": "MIT",
    "prometheus-cpp": "MIT",
    "protobuf": "BSD-3-Clause",
    "re2": "BSD-3-Clause",
    "rocksdb": "(Apache-2.0 OR GPL-2.0-only) AND BSD-3-Clause",
    "rtmpdump": "LGPL-2.1-or-later",
    "snappy": "BSD-3-Clause",
    "spdlog": "MIT",
    "sqlite3": "blessing",
    "tzdata": "LicenseRef-public-domain",
    "utf8proc": "MIT AND Unicode-DFS-2015",
    "xxhash": "BSD-2-Clause",
    "yaml-cpp": "MIT",
    "zlib": "Zlib",
}

# Advisories whose published range includes a version that we ship, although its source lacks the faulty code.
# Source package and upstream version: advisory, and the reason. docs/operations/security.md lists those that apply.
NOT_AFFECTED = {
    ("grpc", "1.51.1"): {
        "CVE-2023-1428": "The abort occurs in MetadataSizeLimitExceededEncoder, which 1.51.1 does not have. Its "
        "HandleMetadataSizeLimitExceeded in hpack_parser.cc only clears the headers and fails the call.",
    },
}

NOTICE = """\
# Third-party software

Penstock includes the software below. NAME.txt contains each component's copyright notices and license terms. Where it
refers to /usr/share/common-licenses, see common-licenses in this directory.

The shared libraries are unmodified except for their library search path and the removal of debug information. They are
linked dynamically, so you can replace them with your own builds.

| Name | Version | Main license | Source code |
|---|---|---|---|
"""


@dataclass(frozen=True, order=True)
class Component:
    name: str
    version: str
    project: str
    purl: str
    source_url: str
    license_file: Path
    debian_package: str = ""  # NAME:ARCHITECTURE

    @property
    def license(self) -> str:
        return LICENSES.get(self.project, f"See {self.name}.txt")


def debian_packages(components: list[Component]) -> list[str]:
    return sorted({component.debian_package for component in components if component.debian_package})


def write_notices(prefix: Path, components: list[Component]) -> None:
    rows = []
    for component in sorted(components):
        copy(component.license_file, prefix / NOTICES / f"{component.name}.txt")
        rows.append(f"| {component.name} | {component.version} | {component.license} | {component.source_url} |\n")
    for text in Path("/usr/share/common-licenses").iterdir():
        copy(text, prefix / NOTICES / "common-licenses" / text.name)
    write(prefix / NOTICES / "README.md", NOTICE + "".join(rows))


def write_sbom(prefix: Path, kind: str, version: str, components: list[Component]) -> None:
    document = {
        "bomFormat": "CycloneDX",
        "specVersion": "1.6",
        "serialNumber": uuid.uuid4().urn,
        "version": 1,
        "metadata": {
            "timestamp": datetime.now(UTC).isoformat(timespec="seconds"),
            "component": {
                "type": kind,
                "bom-ref": "penstock",
                "name": "penstock",
                "version": version,
                "licenses": [{"expression": "Apache-2.0"}],
            },
        },
        "components": [_entry(component) for component in sorted(components)],
        "dependencies": [{"ref": "penstock", "dependsOn": sorted(component.purl for component in components)}],
        "vulnerabilities": _inapplicable_advisories(components),
    }
    write(prefix / SBOM, json.dumps(document, indent=2) + "\n")


def _entry(component: Component) -> dict[str, object]:
    known = component.project in LICENSES
    return {
        "type": "library",
        "bom-ref": component.purl,
        "name": component.name,
        "version": component.version,
        "purl": component.purl,
        "licenses": [{"expression": component.license} if known else {"license": {"name": component.license}}],
        "externalReferences": [{"type": "source-distribution", "url": component.source_url}],
    }


def _inapplicable_advisories(components: list[Component]) -> list[dict[str, object]]:
    entries: list[dict[str, object]] = []
    for (project, version), advisories in NOT_AFFECTED.items():
        affects = [
            {"ref": component.purl}
            for component in sorted(components)
            if component.project == project and component.version.startswith(f"{version}-")
        ]
        entries += [
            {
                "id": advisory,
                "source": {"name": "NVD", "url": f"https://nvd.nist.gov/vuln/detail/{advisory}"},
                "analysis": {"state": "not_affected", "justification": "code_not_present", "detail": reason},
                "affects": affects,
            }
            for advisory, reason in advisories.items()
            if affects
        ]
    return entries
