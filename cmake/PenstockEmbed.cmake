# Run as a script: writes OUTPUT, a source file whose FUNCTION returns the file INPUT, or all files of that folder, by their names
# (broker/web/built_in_files.h).
if(IS_DIRECTORY ${INPUT})
  file(GLOB files ${INPUT}/*)
else()
  set(files ${INPUT})
endif()
set(entries "")
foreach(file ${files})
  cmake_path(GET file FILENAME name)
  file(SIZE ${file} size)
  file(READ ${file} digits HEX)
  string(REGEX REPLACE "(..)" "\\\\x\\1" escaped "${digits}")
  string(APPEND entries "      {\"${name}\", std::string_view(\"${escaped}\", ${size})},\n")
endforeach()
file(WRITE ${OUTPUT} "#include \"broker/web/built_in_files.h\"

#pragma GCC diagnostic ignored \"-Woverlength-strings\"

penstock::broker::BuiltInFiles penstock::broker::${FUNCTION}() {
  return {
${entries}  };
}
")
