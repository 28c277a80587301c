#!/usr/bin/env python3
"""embed_test.py BUILD_FOLDER FOLDER COMPILER: other projects build Penstock with themselves, as client/docs/cpp.md says, and get its libraries alone. Of Penstock
only a part is compiled once more; the other libraries are taken from BUILD_FOLDER. Works in FOLDER."""
import pathlib
import re
import shutil
import sys

from outside import SOURCE, Project, block, fetch_content, run, says

build, folder, compiler = pathlib.Path(sys.argv[1]), pathlib.Path(sys.argv[2]), sys.argv[3]
shutil.rmtree(folder, ignore_errors=True)

# What the README says, between two looks at what the project knows.
links = "".join(re.findall(r"^target_link_libraries.*\n", block("client/docs/cpp.md", "cmake", "find_package(Penstock"), re.M))
fetch = fetch_content(folder / "penstock")
mail = Project(folder / "mail", compiler)
shutil.copytree(SOURCE / "tests/release/install/mail", mail.folder)
(mail.folder / "build").mkdir()
(mail.folder / "build/penstock.cmake").write_text(f"""
get_cmake_property(before VARIABLES)
{fetch}{links}
get_cmake_property(after VARIABLES)
list(REMOVE_ITEM after ${{before}} before)
message(STATUS "new: ${{after}}.")
""")
new = re.search(r"-- new: (.*)\.", mail.configure())[1].split(";")
# CMake itself takes the version of the first project that has one.
leaked = [name for name in new if re.match(r"(?!CMAKE_PROJECT_VERSION)CMAKE_|BUILD_|CLI11|GTest|NLOHMANN|Python3", name)]
programs = ["service", "worker", "letter"]
mail.build("penstock_common", "retry", *(f"CMakeFiles/{name}.dir/{name}.cc.o" for name in [*programs, "outbox"]))
run("ar", "rcs", "liboutbox.a", "CMakeFiles/outbox.dir/outbox.cc.o", cwd=mail.folder / "build")
for program in programs:
    mail.link(program, build)
    run(mail.folder / "build" / program)

targets = re.findall(r"^([\w-]+): phony$", run("cmake", "--build", mail.folder / "build", "--target", "help"), re.M)
own = {"all", "edit_cache", "rebuild_cache", "list_install_components", "service", "worker", "letter", "retry", "outbox", "outbox_shared"}
leaked += [name for name in targets if name not in own and not name.startswith("penstock_")]
leaked += re.findall(r"\S*(?:/broker/|rocksdb|penstock-(?!build))\S*\.(?:o|a)$", run("ninja", "-C", mail.folder / "build", "-n", "all"), re.M)
run("cmake", "--install", mail.folder / "build", "--prefix", folder / "prefix")
leaked += [str(file) for file in (folder / "prefix").rglob("*")]
if leaked:
    sys.exit(f"a project that only wants to link to Penstock also gets: {' '.join(leaked)}")

# Two that are configured and not built. One builds gRPC itself: Penstock takes that.
OUTBOX = f"""
add_library(outbox STATIC {SOURCE}/tests/release/install/mail/outbox.cc)
target_link_libraries(outbox PRIVATE penstock::client penstock::test_broker)
"""
own = Project(folder / "own", compiler)
own.folder.mkdir()
(own.folder / "CMakeLists.txt").write_text(f"""cmake_minimum_required(VERSION 4.4)
project(Own LANGUAGES CXX)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF) # ninja -n cannot plan a build with scans
foreach(library grpc++ grpc++_reflection)
  add_library(own_${{library}} INTERFACE)
  add_library(gRPC::${{library}} ALIAS own_${{library}})
endforeach()
add_executable(own_plugin outbox.cc)
add_executable(gRPC::grpc_cpp_plugin ALIAS own_plugin)
set(folder OFF)
add_subdirectory({SOURCE} penstock EXCLUDE_FROM_ALL)
{OUTBOX}""")
shutil.copy(SOURCE / "tests/release/install/mail/outbox.cc", own.folder)
own.configure()
says(run("ninja", "-C", own.folder / "build", "-n", "outbox"), "own_plugin")

# The other installs a library that is linked to Penstock, and wants the programs, too.
whole = Project(folder / "whole", compiler)
whole.folder.mkdir()
(whole.folder / "CMakeLists.txt").write_text(f"""cmake_minimum_required(VERSION 4.4)
project(Whole LANGUAGES CXX)
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
add_subdirectory({SOURCE} penstock)
{OUTBOX}
install(TARGETS outbox EXPORT Outbox)
install(EXPORT Outbox DESTINATION lib/cmake/Outbox)
""")
whole.configure("-DPENSTOCK_BUILD_PROGRAMS=ON", "-DPENSTOCK_INSTALL=ON", "-DPENSTOCK_BUILD_EXAMPLES=ON")
says(run("ninja", "-C", whole.folder / "build", "-n", "all"), "penstock-broker", "hello_worker")
print("built with other projects, which get what they ask for")
