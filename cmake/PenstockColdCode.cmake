# Cold code does not run per task: commands, options, administration and monitoring. The dev preset compiles it without optimization.
option(PENSTOCK_UNOPTIMIZED_COLD_CODE "Compile code that does not run per task at -O0: for the preset dev" ${PENSTOCK_INSTRUCTION_BUDGET})

# penstock_cold_sources(TARGET FILE...): adds FILEs to TARGET as one unoptimized translation unit.
function(penstock_cold_sources target)
  penstock_write_unit(unit ${target}_cold ${ARGN})
  target_sources(${target} PRIVATE ${unit})
  set_source_files_properties(${unit} PROPERTIES COMPILE_OPTIONS -O0 SKIP_PRECOMPILE_HEADERS ON)
  set_target_properties(${target} PROPERTIES PENSTOCK_COLD_UNIT ${unit})
endfunction()

# penstock_cold_precompiled(TARGET): GCC rejects an optimized precompiled header at -O0, and CMake supports only one header per
# target. This passes a second one to TARGET's cold unit.
function(penstock_cold_precompiled target)
  get_target_property(unit ${target} PENSTOCK_COLD_UNIT)
  if(NOT unit OR CMAKE_DISABLE_PRECOMPILE_HEADERS OR NOT CMAKE_CXX_COMPILER_ID STREQUAL "GNU")
    return()
  endif()
  penstock_header_target(cold)
  get_target_property(directory penstock_cold_headers BINARY_DIR)
  set(header ${directory}/CMakeFiles/penstock_cold_headers.dir/cmake_pch.hxx)
  set_property(SOURCE ${unit} APPEND PROPERTY COMPILE_OPTIONS -Winvalid-pch -include ${header})
  set_property(SOURCE ${unit} APPEND PROPERTY OBJECT_DEPENDS ${header}.gch)
  add_dependencies(${target} penstock_cold_headers)
endfunction()

# penstock_prefer_optimized(PROGRAM...): for programs whose speed matters. Call it once their libraries are defined.
#
# Every unit has its own copies of the inline functions and templates that it uses, and the linker keeps the first. So the optimized
# objects go first. The remaining unoptimized copies are not exported, or they would replace those of gRPC and RocksDB.
function(penstock_prefer_optimized)
  if(NOT PENSTOCK_UNOPTIMIZED_COLD_CODE)
    return()
  endif()
  set(exports ${CMAKE_CURRENT_FUNCTION_LIST_DIR}/cold_code.map)
  foreach(program ${ARGN})
    get_target_property(libraries ${program} LINK_LIBRARIES)
    list(FILTER libraries INCLUDE REGEX "^penstock_")
    penstock_linked(libraries ${libraries})
    list(REMOVE_ITEM libraries penstock_options)
    # The gRPC stubs are only partly optimized, so they come last.
    if(penstock_proto IN_LIST libraries)
      list(REMOVE_ITEM libraries penstock_proto)
      list(APPEND libraries penstock_proto)
    endif()
    foreach(library ${libraries})
      get_target_property(options ${library} COMPILE_OPTIONS)
      if("-O0" IN_LIST options)
        continue()
      endif()
      target_link_options(${program} PRIVATE "$<FILTER:$<TARGET_OBJECTS:${library}>,EXCLUDE,_cold\\.unity\\.cc\\.o$|\\.[gp]ch$>")
    endforeach()
    target_link_options(${program} PRIVATE LINKER:--version-script=${exports})
    set_property(TARGET ${program} APPEND PROPERTY LINK_DEPENDS ${exports})
  endforeach()
endfunction()
