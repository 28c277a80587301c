# So that mutations do not rot: each still fits the tree. mutate.py itself, which builds each, is run by hand.
add_test(NAME mutations_fit COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/mutate.py --check)
set_tests_properties(mutations_fit PROPERTIES LABELS reliability)

if(CMAKE_GENERATOR STREQUAL "Ninja")
  add_test(NAME cluster_mutations COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/mutate_replica.py ${PROJECT_BINARY_DIR})
  set_tests_properties(cluster_mutations PROPERTIES LABELS reliability)
endif()
