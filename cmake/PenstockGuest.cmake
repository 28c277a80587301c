# Penstock in another project: what that one has set for its own code does not reach in here.

# Nothing was asked for but the libraries: they are built when something links to them.
if(NOT (PENSTOCK_BUILD_PROGRAMS OR PENSTOCK_BUILD_EXAMPLES OR PENSTOCK_INSTALL))
  set_property(DIRECTORY PROPERTY EXCLUDE_FROM_ALL ON)
endif()

# Its common/clock.h is not ours, and its warnings, which may be errors, are for its own code.
set_property(DIRECTORY PROPERTY INCLUDE_DIRECTORIES)
add_compile_options(-w)
foreach(setting INCLUDE_CURRENT_DIR INCLUDE_CURRENT_DIR_IN_INTERFACE AUTOMOC AUTORCC AUTOUIC CXX_CLANG_TIDY CXX_CPPCHECK
                CXX_CPPLINT CXX_INCLUDE_WHAT_YOU_USE)
  set(CMAKE_${setting} "")
endforeach()

# As the presets compile it.
set(CMAKE_CXX_STANDARD 23)
set(CMAKE_CXX_EXTENSIONS ON)
