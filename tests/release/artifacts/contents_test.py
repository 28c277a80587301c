"""Checks the artifacts' checksums, licenses and SBOMs, and the errors of deploy/package."""

import json
import re
import shutil
import subprocess
import sys
import unittest
from pathlib import Path
from tempfile import TemporaryDirectory

from containers import run, unpack
from release import ARTIFACTS, BUILD, SOURCE, artifact

VALIDATE_SBOM = """
import json, pathlib, sys
from cyclonedx.schema import SchemaVersion
from cyclonedx.validation.json import JsonStrictValidator
from license_expression import get_spdx_licensing
from packageurl import PackageURL

text = pathlib.Path(sys.argv[1]).read_text()
for component in json.loads(text)["components"]:
    assert PackageURL.from_string(component["purl"]).version == component["version"], component
    unknown = get_spdx_licensing().unknown_license_keys(component["licenses"][0]["expression"])
    assert all(key.startswith("LicenseRef-") for key in unknown), unknown
sys.exit(JsonStrictValidator(SchemaVersion.V1_6).validate_str(text))
"""
# auditwheel assumes that libstdc++ is the system's, even if the wheel has it. Another test checks the bundled one.
AUDIT_WHEEL = """
import sys
from auditwheel import main, wheel_abi

find = wheel_abi.elf_find_versioned_symbols
wheel_abi.elf_find_versioned_symbols = lambda elf: (need for need in find(elf) if need[0] != "libstdc++.so.6")
sys.exit(main.main())
"""


def elf_files(root: Path) -> list[Path]:
    files = (file for file in root.rglob("*") if file.is_file() and not file.is_symlink())
    return [file for file in files if file.read_bytes().startswith(b"\x7fELF")]


def symbol_versions(file: Path, section: str) -> set[str]:
    """The C++ runtime's versions in the section `definition` or `needs`."""
    sections = run("readelf", "--version-info", file).split("\nVersion ")
    text = "".join(text for text in sections if text.startswith(section))
    return set(re.findall(r"Name: ((?:GLIBCXX|CXXABI)_\S+)", text))


class Contents(unittest.TestCase):
    def setUp(self) -> None:
        self.directory = Path(self.enterContext(TemporaryDirectory()))

    def unpack_tarball(self) -> Path:
        run("tar", "-xf", artifact("*.tar.gz"), "-C", self.directory)
        (prefix,) = self.directory.iterdir()
        return prefix

    def test_checksums_cover_every_file(self) -> None:
        checked = run("sha256sum", "--check", "--strict", "SHA256SUMS", cwd=ARTIFACTS).splitlines()
        self.assertCountEqual(
            checked, [f"{file.name}: OK" for file in ARTIFACTS.iterdir() if file.name != "SHA256SUMS"]
        )

    def test_wheel_and_npm_package_contain_the_whole_bundle(self) -> None:
        prefix = self.unpack_tarball()
        shutil.unpack_archive(artifact("*_bin-*.whl"), self.directory, "zip")
        run("diff", "--recursive", "--exclude=__init__.py", prefix, self.directory / "penstock_bin")
        run("tar", "-xf", artifact("*-bin-*.tgz"), "-C", self.directory)
        run("diff", "--recursive", "--exclude=package.json", prefix, self.directory / "package")

    def test_programs_have_symbols_but_no_debug_information(self) -> None:
        for program in (self.unpack_tarball() / "bin").iterdir():
            sections = run("readelf", "--sections", program)
            self.assertIn(".symtab", sections)
            self.assertNotIn(".debug_info", sections)

    def test_binaries_use_the_bundled_cxx_runtime_and_no_path_of_the_build_machine(self) -> None:
        tarball = self.unpack_tarball()
        images = (unpack(artifact(f"*.{kind}.tar"), self.directory / kind) for kind in ("oci", "relay-oci"))
        for prefix in (tarball, *(image / "rootfs/opt/penstock" for image in images)):
            runtime = prefix / "lib/libstdc++.so.6"
            provided = symbol_versions(runtime, "definition")
            self.assertIn("GLIBCXX_3.4", provided)
            for file in elf_files(prefix):
                self.assertEqual(symbol_versions(file, "needs") - provided, set(), file)
                for directory in run("patchelf", "--print-rpath", file).strip().split(":"):
                    self.assertRegex(directory, r"^\$ORIGIN(/|$)", file)
            for program in (prefix / "bin").iterdir():
                (loaded,) = re.findall(r"libstdc\+\+\.so\.6 => (.+) \(0x", run("ldd", program))
                self.assertTrue(runtime.samefile(loaded), f"{program} loads {loaded}")

    def test_every_library_has_a_license_and_an_sbom_entry(self) -> None:
        tarball = self.unpack_tarball()
        image = unpack(artifact("*.oci.tar"), self.directory / "image") / "rootfs"
        relay = unpack(artifact("*.relay-oci.tar"), self.directory / "relay") / "rootfs"
        installed = re.findall(r"^([^:\s]+):.*-linux-gnu/(.+)", run("dpkg", "--search", "*.so.*"), re.MULTILINE)
        owners = {name: package for package, name in installed} | {"libstdc++.so.6": "libstdc++"}
        for root, prefix, sbom in (
            (tarball, tarball, "*64.cdx.json"),
            (image, image / "opt/penstock", "*.oci.cdx.json"),
            (relay, relay / "opt/penstock", "*.relay-oci.cdx.json"),
        ):
            share = prefix / "share/penstock"
            run("cmp", share / "sbom.cdx.json", artifact(sbom))
            run("cmp", prefix / "LICENSE", SOURCE / "LICENSE")
            components = {entry["name"]: entry for entry in json.loads(artifact(sbom).read_bytes())["components"]}
            dashboard = json.loads((SOURCE / "broker/dashboard/package.json").read_bytes())["dependencies"]
            expected = {owners[file.name] for file in root.rglob("*.so.*")}
            if root != relay:
                expected |= dashboard.keys() - {"esbuild"}
            for library in ("libpq5", "libmariadb3", "librdkafka1", "librabbitmq4"):
                self.assertEqual(library in expected, root == relay, library)
            self.assertEqual(expected - components.keys(), set())
            for name, entry in components.items():
                self.assertIn("expression", entry["licenses"][0], f"add {name} to deploy/packaging/artifacts/sbom.py")
                text = (share / f"licenses/{name}.txt").read_text(errors="replace")
                for reference in re.findall(r"/usr/share/(common-licenses/[\w.-]*\w)", text):
                    self.assertTrue((share / "licenses" / reference).is_file(), f"{name} refers to {reference}")

    def test_the_sboms_say_that_cve_2023_1428_does_not_affect_grpc(self) -> None:
        for pattern in ("*64.cdx.json", "*.oci.cdx.json", "*.relay-oci.cdx.json"):
            sbom = json.loads(artifact(pattern).read_bytes())
            (advisory,) = sbom["vulnerabilities"]
            self.assertEqual((advisory["id"], advisory["analysis"]["state"]), ("CVE-2023-1428", "not_affected"))
            names = {entry["bom-ref"]: entry["name"] for entry in sbom["components"]}
            self.assertIn("libgrpc29", [names[affected["ref"]] for affected in advisory["affects"]])

    def test_official_tools_accept_the_sboms_and_the_wheel_tag(self) -> None:
        tools = SOURCE / "build/artifact-tools/bin"
        if not (tools / "pip").exists():
            run(sys.executable, "-m", "venv", tools.parent)
        run(tools / "pip", "install", "cyclonedx-python-lib[json-validation]~=11.14", "auditwheel~=6.8")
        for pattern in ("*64.cdx.json", "*.oci.cdx.json", "*.relay-oci.cdx.json"):
            run(tools / "python", "-c", VALIDATE_SBOM, artifact(pattern))
        wheel = artifact("*_bin-*.whl")
        verdict = " ".join(run(tools / "python", "-c", AUDIT_WHEEL, "show", wheel).split())
        self.assertIn(f'is consistent with the following platform tag: "{wheel.stem.split("-")[-1]}"', verdict)


class Errors(unittest.TestCase):
    def expect(self, code: int, message: str, *arguments: str | Path) -> None:
        done = subprocess.run([SOURCE / "deploy/package", *arguments], capture_output=True, text=True)
        self.assertIn(message, done.stderr)
        self.assertNotIn("Traceback", done.stderr)
        self.assertEqual(done.returncode, code)

    def test_invalid_arguments(self) -> None:
        self.expect(64, "--only needs", "--only=tarball,rpm")
        self.expect(64, "--only needs", "--only")
        self.expect(64, "--build-dir needs", "--build-dir", SOURCE)
        self.expect(64, "--sysroot needs", "--sysroot", SOURCE)
        self.expect(64, "either --preset or --build-dir", "--build-dir", BUILD, "--preset=dev")
        self.expect(64, "only to the Debian packages", "--build-dir", BUILD, "--only=wheel", "--version=1")

    def test_incomplete_build(self) -> None:
        build = Path(self.enterContext(TemporaryDirectory()))
        shutil.copy(BUILD / "CMakeCache.txt", build)
        arguments = (f"--build-dir={build}", "--only=tarball", f"--out={build}/out")
        self.expect(1, "bin/penstock is missing", *arguments)
        for name in ("bin", "lib"):
            (build / name).symlink_to(BUILD / name)
        self.expect(1, "without its dashboard", *arguments)


if __name__ == "__main__":
    unittest.main()
