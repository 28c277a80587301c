# The artifacts of deploy/package, except for the Debian packages (tests/release/install).
set(here ${CMAKE_CURRENT_SOURCE_DIR})
set(needs FULL_ONLY BUILDS programs REQUIRES root buildah patchelf runc umoci)

# For other suites that run the image: see image_bundle in containers.py.
penstock_check(image_build COMMAND ${here}/make_image ${PROJECT_BINARY_DIR} ${PROJECT_BINARY_DIR}/tests/image
  ${needs} COST 100 PROPERTIES FIXTURES_SETUP image)

list(APPEND needs node>=26 npm go>=1.27 python-venv)
penstock_check(artifacts_build COMMAND ${PROJECT_SOURCE_DIR}/deploy/package --build-dir ${PROJECT_BINARY_DIR}
  --only tarball,wheel,npm,go,image,relay-image --out ${PROJECT_BINARY_DIR}/tests/artifacts ${needs} COST 100 PROPERTIES FIXTURES_SETUP artifacts)
foreach(suite contents clean_debian image)
  penstock_check(artifacts_${suite} COMMAND Python3::Interpreter ${here}/${suite}_test.py ${needs} curl micromamba mmdebstrap
    FILTER unittest COST 100 PROPERTIES FIXTURES_REQUIRED artifacts RESOURCE_LOCK minimal_debian)
endforeach()
penstock_check(artifacts_scan COMMAND Python3::Interpreter ${here}/scan_images.py ${needs} micromamba
  FILTER unittest COST 100 PROPERTIES FIXTURES_REQUIRED artifacts)

penstock_check(artifacts_updates COMMAND Python3::Interpreter ${here}/updates_test.py FILTER unittest REQUIRES apt-cache)
penstock_check(release_workflow COMMAND ${here}/lint_workflows FULL_ONLY REQUIRES micromamba shellcheck)
