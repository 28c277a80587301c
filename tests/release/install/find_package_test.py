#!/usr/bin/env python3
"""find_package_test.py PREFIX FOLDER COMPILER: other projects find and use the Penstock that is installed in PREFIX, as client/docs/cpp.md says; what they
ask for in vain is named. Works in FOLDER."""
import pathlib
import shutil
import sys

from outside import SOURCE, Project, block, run, says

prefix, folder, compiler = pathlib.Path(sys.argv[1]), pathlib.Path(sys.argv[2]), sys.argv[3]
shutil.rmtree(folder, ignore_errors=True)

# A project that has much in common with Penstock, with what the README says.
mail = Project(folder / "mail", compiler)
shutil.copytree(SOURCE / "tests/release/install/mail", mail.folder)
(mail.folder / "build").mkdir()
(mail.folder / "build/penstock.cmake").write_text(block("client/docs/cpp.md", "cmake", "find_package(Penstock"))
mail.configure(f"-DCMAKE_PREFIX_PATH={prefix}")
mail.build()
for program in "service", "worker", "letter":
    run(mail.folder / "build" / program)

# The client's libraries are found first, because they need pkg-config too.
NO_MICROHTTPD = "find_package(Penstock REQUIRED COMPONENTS client)\nset(CMAKE_DISABLE_FIND_PACKAGE_PkgConfig ON)\n"
# Each folder finds it for itself. The one who asks for less gets less, and needs less.
CASES = {
    "client": ("find_package(Penstock REQUIRED COMPONENTS client)", "penstock::client"),
    "worker": ("find_package(Penstock 0.1 REQUIRED COMPONENTS worker)", "penstock::worker"),
    "health": ("find_package(Penstock REQUIRED COMPONENTS health_server)", "penstock::health_server"),
    "both": ("find_package(Penstock REQUIRED COMPONENTS health_server test_broker)", "penstock::health_server"),
    "no_http_library": (NO_MICROHTTPD + "find_package(Penstock REQUIRED)", "penstock::worker"),
    "broker": ("find_package(Penstock REQUIRED COMPONENTS client test_broker worker)", "penstock::test_broker"),
    "twice": ("find_package(Penstock REQUIRED)\nfind_package(Penstock REQUIRED COMPONENTS test_broker)", "penstock::test_broker"),
    "no_broker_libraries": ("set(CMAKE_DISABLE_FIND_PACKAGE_RocksDB ON)\nfind_package(Penstock REQUIRED OPTIONAL_COMPONENTS test_broker)\n"
                            "if(Penstock_test_broker_FOUND)\n  message(FATAL_ERROR \"found\")\nendif()", "penstock::client"),
}
# What is asked for in vain, and what is said then.
IN_VAIN = {
    "unknown": ("find_package(Penstock COMPONENTS brokr)", "There is no component brokr, only client, worker, health_server and test_broker."),
    "no_microhttpd": (NO_MICROHTTPD + "find_package(Penstock COMPONENTS health_server)",
                      "On Debian: apt install libmicrohttpd-dev"),
    "old_compiler": ("set(CMAKE_CXX_COMPILER_VERSION 12.2.0)\nfind_package(Penstock)", "Penstock needs GCC 16 or Clang 22"),
    "newer": ("find_package(Penstock 0.3)", "version: 0.2"),
    "no_spdlog": ("set(CMAKE_DISABLE_FIND_PACKAGE_spdlog ON)\nfind_package(Penstock)", "On Debian: apt install libspdlog-dev"),
    "no_rocksdb": ("set(CMAKE_DISABLE_FIND_PACKAGE_RocksDB ON)\nset(CMAKE_DISABLE_FIND_PACKAGE_yaml-cpp ON)\n"
                   "find_package(Penstock COMPONENTS test_broker)", "On Debian: apt install librocksdb-dev libyaml-cpp-dev"),
}
parts = Project(folder / "parts", compiler)
lines = ["cmake_minimum_required(VERSION 4.4)", "project(Parts LANGUAGES CXX)"]
for name, (text, target) in CASES.items():
    (parts.folder / name).mkdir(parents=True)
    (parts.folder / name / "CMakeLists.txt").write_text(
        f"{text}\nfile(WRITE main.cc \"int main() {{}}\")\nadd_executable({name} main.cc)\ntarget_link_libraries({name} PRIVATE {target})\n")
    lines.append(f"add_subdirectory({name})")
for name, (text, _) in IN_VAIN.items():
    (parts.folder / name).mkdir()
    (parts.folder / name / "CMakeLists.txt").write_text(f"{text}\nif(Penstock_FOUND)\n  message(FATAL_ERROR \"{name}: found\")\nendif()\n")
    lines.append(f"add_subdirectory({name})")
(parts.folder / "CMakeLists.txt").write_text("\n".join(lines))
says(parts.configure(f"-DPenstock_ROOT={prefix}"), *(words for _, words in IN_VAIN.values()))
print(f"found by {len(CASES) + 1} projects, and {len(IN_VAIN)} are told why not")
