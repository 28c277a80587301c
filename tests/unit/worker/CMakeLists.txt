set(PENSTOCK_AREA worker)
foreach(part report runtime daemon)
  add_subdirectory(${part})
endforeach()
