"""Downloads moto's SQS tests and runs them unmodified. Only those that README.md lists may fail."""

import hashlib
import re
import subprocess
import sys
import tempfile
from importlib.metadata import version
from pathlib import Path
from xml.etree import ElementTree

import aws
from harness.tiers import main
from programs import HERE, run
from sqs_case import SqsCase

VERSION = version("moto")
SHA256 = "f8bb0cb3812a5416cd40bd9587acf76ec6151ad40112900d21cae8a42d39bb69"
ACCOUNT = "123456789012"
FILES = ("tests/test_sqs/test_sqs.py", "tests/test_sqs/test_sqs_message_attributes.py")
CONFTEST = f"import pytest\n@pytest.fixture\ndef account_id(): return {ACCOUNT!r}\n"
# The other tests in FILES patch moto's internals, and skip themselves with any server.
SERVER_TESTS = 150


class MotoTest(SqsCase):
    def setUp(self) -> None:
        self.directory = Path(self.enterContext(tempfile.TemporaryDirectory(prefix="penstock_moto_")))
        archive = Path(sys.prefix) / f"moto-{VERSION}.tar.gz"
        if not archive.exists():
            options = ("--no-deps", "--no-binary", "moto", "--dest", sys.prefix)
            run(sys.executable, "-m", "pip", "download", *options, f"moto=={VERSION}")
        self.assertEqual(hashlib.sha256(archive.read_bytes()).hexdigest(), SHA256, archive)
        members = [f"moto-{VERSION}/tests/{name}" for name in ("__init__.py", "test_sqs")]
        run("tar", "-xf", archive, "--strip-components=1", *members, cwd=self.directory)
        (self.directory / "tests/conftest.py").write_text(CONFTEST)

    def pytest(self, *options: str) -> dict[str, bool]:
        """Whether each test passed, on a new broker."""
        endpoint = self.start("--sqs.account", ACCOUNT).endpoint
        env = aws.environment(endpoint) | {
            "TEST_SERVER_MODE": "true",
            "TEST_SERVER_MODE_ENDPOINT": endpoint,
            "MOTO_CALL_RESET_API": "false",
            "MOTO_TEST_ALLOW_AWS_REQUEST": "false",
            "PYTHONPATH": "",
        }
        command = [sys.executable, "-m", "pytest", "--quiet", "--tb=short", "--junitxml=results.xml", *options, *FILES]
        self.assertIn(subprocess.run(command, cwd=self.directory, env=env).returncode, (0, 1))
        return {
            case.attrib["name"]: case.find("failure") is None and case.find("error") is None
            for case in ElementTree.parse(self.directory / "results.xml").iter("testcase")
            if case.find("skipped") is None
        }

    def test_only_the_listed_tests_fail(self) -> None:
        expected = set(re.findall(r"^\| `(test_\S+)` \|", (HERE / "README.md").read_text(), re.M))
        results = self.pytest()
        self.assertEqual(len(results), SERVER_TESTS)
        if unexpected := [name for name, passed in results.items() if not passed and name not in expected]:
            # Some of moto's tests assume that several calls take less than a second, which a loaded machine breaks.
            print("running once more:", *unexpected, flush=True)
            results |= self.pytest("--last-failed")
        print(f"{sum(results.values())} of moto's {len(results)} tests passed", flush=True)
        self.assertEqual({name for name, passed in results.items() if not passed}, expected)


if __name__ == "__main__":
    main()
