"""What the tests share that use Penstock from another project: texts of the documentation, and CMake."""
import os
import pathlib
import re
import shutil
import subprocess
import sys

SOURCE = pathlib.Path(__file__).resolve().parents[3]


def block(document, language, words):
    """The block of code in DOCUMENT that has WORDS."""
    blocks = re.findall(rf"^```{language}\n(.*?)^```", (SOURCE / document).read_text(), re.S | re.M)
    found = [text for text in blocks if words in text]
    if len(found) != 1:
        sys.exit(f"{len(found)} blocks of {document} have \"{words}\", not one")
    return found[0]


def run(*command, fails=False, **options):
    """Runs a command that succeeds, or FAILS, and returns what it says, in one line for each paragraph: CMake breaks them where it likes."""
    done = subprocess.run([str(word) for word in command], text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, **options)
    if (done.returncode != 0) != fails:
        sys.exit(f"{done.stdout}\n{' '.join(map(str, command))} ended with {done.returncode}")
    return re.sub(r"(?<=\S)\n +(?=\S)", " ", done.stdout)


def says(text, *words):
    for word in words:
        if word not in text:
            sys.exit(f"{text}\ndoes not say: {word}")


def reader(folder, build, text):
    """Does in FOLDER what TEXT says to a reader who is in the project's folder and builds nothing: build/release is BUILD."""
    project, tools = folder / "project", folder / "tools"
    if not project.exists():
        project.mkdir(parents=True)
        tools.mkdir()
        for entry in SOURCE.iterdir():
            if entry.name not in ("build", ".git"):
                (project / entry.name).symlink_to(entry)
        for name, script in {"sudo": 'exec "$@"', "cmake": f"""
if [ "$1" = --build ]; then
  [ -f build/release/build.ninja ] && rm -r build/release && ln -s '{build}' build/release
else
  exec '{shutil.which("cmake")}' "$@"
fi"""}.items():
            (tools / name).write_text(f"#!/bin/sh\n{script}\n")
            (tools / name).chmod(0o755)
    return run("bash", "-e", "-c", text, cwd=project, env={**os.environ, "PATH": f"{tools}:{os.environ['PATH']}"})


def fetch_content(repository):
    """Commits the working tree to a new REPOSITORY, and returns the guide's CMake code that fetches it."""
    repository.mkdir(parents=True)
    git = {**os.environ, "GIT_DIR": str(repository / ".git"), "GIT_WORK_TREE": str(SOURCE)}
    run("git", "init", "--quiet", "--initial-branch=main", env=git)
    run("git", "add", "--all", env=git, cwd=SOURCE)
    run("git", "-c", "user.name=test", "-c", "user.email=test@localhost", "commit", "--quiet", "--message=test", env=git)
    return block("client/docs/cpp.md", "cmake", "FetchContent").replace("/path/to/penstock", f"file://{repository}")


class Project:
    """Another project in FOLDER, built in FOLDER/build."""

    def __init__(self, folder, compiler):
        self.folder, self.compiler = folder, compiler
        # Compiled once, wherever the build folder is.
        self.environment = {**os.environ, "CCACHE_BASEDIR": str(folder.parent), "CCACHE_NOHASHDIR": "true"}

    def configure(self, *options, **arguments):
        return run("cmake", "-S", self.folder, "-B", self.folder / "build", "-G", "Ninja", f"-DCMAKE_CXX_COMPILER={self.compiler}",
                   "-DCMAKE_CXX_COMPILER_LAUNCHER=ccache", "-DCMAKE_BUILD_TYPE=Debug", "-DCMAKE_CXX_FLAGS_DEBUG=-O0", *options,
                   env=self.environment, **arguments)

    def build(self, *targets):
        return run("cmake", "--build", self.folder / "build", "--target", *(targets or ["all"]), env=self.environment)

    def link(self, program, prebuilt):
        """Links PROGRAM. Fetched libraries that this project has not built come from the build directory PREBUILT."""
        *_, command = run("ninja", "-C", self.folder / "build", "-t", "commands", program).splitlines()
        for library in re.findall(r"_deps/penstock-build/(\S+\.a)", command):
            place = self.folder / "build/_deps/penstock-build" / library
            if not place.exists():
                shutil.copy(prebuilt / library, place)
        run("sh", "-c", command, cwd=self.folder / "build")
