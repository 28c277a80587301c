# tests/lint checks that every mutation applies. These tests plant some; mutate.py without arguments plants all.
if(CMAKE_GENERATOR STREQUAL "Ninja")
  penstock_check(cluster_mutations COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/mutate_replica.py ${PROJECT_BINARY_DIR}
    FULL_ONLY BUILDS replica_test cluster_simulation_test LABELS reliability COST 130 TIMEOUT 3600)
  penstock_check(lifecycle_hooks COMMAND Python3::Interpreter -B ${CMAKE_CURRENT_SOURCE_DIR}/remove_hooks.py ${PROJECT_BINARY_DIR}
    FULL_ONLY BUILDS mixed_simulation_test LABELS reliability COST 200 TIMEOUT 3600)
endif()
penstock_check(sample_mutations COMMAND Python3::Interpreter ${CMAKE_CURRENT_SOURCE_DIR}/mutate.py --sample 4
  FULL_ONLY REQUIRES checkout LABELS reliability COST 300 PROCESSORS 2 TIMEOUT 3600)
