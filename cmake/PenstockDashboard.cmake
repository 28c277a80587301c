# Run as a script: builds the dashboard of the folder SOURCE into WORK/files, if it is WANTED, and then writes WORK/built. The
# sources are copied, so that nothing is written beside them.
file(REMOVE_RECURSE ${WORK}/files ${WORK}/built ${WORK}/copy/src)
file(MAKE_DIRECTORY ${WORK}/files ${WORK}/copy)

macro(go_on_without why)
  message(NOTICE "The broker is built without its dashboard: ${why}")
  file(TOUCH ${WORK}/built)
  return()
endmacro()

if(NOT WANTED)
  file(TOUCH ${WORK}/built)
  return()
endif()
find_program(node node)
find_program(npm npm)
set(remedy "Install Node.js 26 or newer with npm, delete ${WORK}/built, and build again.")
if(NOT node OR NOT npm)
  go_on_without("Node.js is missing. ${remedy}")
endif()
execute_process(COMMAND ${node} --print process.versions.node OUTPUT_VARIABLE version OUTPUT_STRIP_TRAILING_WHITESPACE)
if(version VERSION_LESS 26)
  go_on_without("Node.js ${version} is too old. ${remedy}")
endif()
file(COPY ${SOURCE}/src ${SOURCE}/build.mjs ${SOURCE}/package.json ${SOURCE}/package-lock.json ${SOURCE}/tsconfig.json
  DESTINATION ${WORK}/copy)
file(SHA256 ${SOURCE}/package-lock.json lock)
if(NOT EXISTS ${WORK}/copy/node_modules/.${lock})
  execute_process(COMMAND ${npm} ci --omit=dev --ignore-scripts --no-audit --no-fund --fetch-retries=1 --fetch-timeout=60000
    WORKING_DIRECTORY ${WORK}/copy RESULT_VARIABLE failure OUTPUT_FILE ${WORK}/npm.log ERROR_FILE ${WORK}/npm.log)
  if(failure)
    go_on_without("npm could not fetch its packages, see ${WORK}/npm.log. To try again, delete ${WORK}/built.")
  endif()
  file(TOUCH ${WORK}/copy/node_modules/.${lock})
endif()
# From here on a failure is one of the sources.
execute_process(COMMAND ${node} build.mjs ${WORK}/files WORKING_DIRECTORY ${WORK}/copy COMMAND_ERROR_IS_FATAL ANY)
file(TOUCH ${WORK}/built)
