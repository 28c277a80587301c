"""Checks that Syft finds the distribution and every Debian package of the images' SBOMs."""

import json
import unittest
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

from containers import run
from release import SOURCE, artifact


class Scan(unittest.TestCase):
    def check(self, kind: str) -> None:
        syft = Path(run(SOURCE / "tests/support/conda_env", "syft", "syft=1").splitlines()[-1], "syft")
        image = f"oci-archive:{artifact(f'*.{kind}.tar')}"
        report = json.loads(run("env", "SYFT_CHECK_FOR_APP_UPDATE=false", syft, "--quiet", "--output=json", image))
        distro = f"{report['distro'].get('id')}-{report['distro'].get('versionID')}"
        # Advisories are looked up by distribution and source package.
        found = {
            package["name"]: (package["version"], package["metadata"]["source"] or package["name"], distro)
            for package in report["artifacts"]
            if package["type"] == "deb"
        }
        expected = {}
        for component in json.loads(artifact(f"*.{kind}.cdx.json").read_bytes())["components"]:
            if component["purl"].startswith("pkg:deb/"):
                qualifiers = parse_qs(urlsplit(component["purl"]).query)
                expected[component["name"]] = (component["version"], qualifiers["upstream"][0], qualifiers["distro"][0])
        self.assertIn("libc6", found)
        self.assertEqual(found, expected)

    def test_main_image(self) -> None:
        self.check("oci")

    def test_relay_image(self) -> None:
        self.check("relay-oci")


if __name__ == "__main__":
    unittest.main()
