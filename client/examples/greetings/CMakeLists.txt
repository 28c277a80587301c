# A project that uses an installed Penstock: a service that enqueues, a worker, and a test with a broker in its process. Copy
# the folder, then: cmake -S greetings -B build && cmake --build build (with Penstock in a place of its own: -DCMAKE_PREFIX_PATH=PLACE)
cmake_minimum_required(VERSION 4.4)
project(PenstockConsumer LANGUAGES CXX)
set(CMAKE_CXX_STANDARD 23)
# Without C++ modules, a scan for them only slows the build.
set(CMAKE_CXX_SCAN_FOR_MODULES OFF)
find_package(Penstock 0.1 REQUIRED COMPONENTS test_broker)

add_executable(greet_enqueue greet_enqueue.cc)
target_link_libraries(greet_enqueue PRIVATE penstock::client)

add_executable(greet_worker greet_worker.cc)
target_link_libraries(greet_worker PRIVATE penstock::worker)

add_executable(greet_test greet_test.cc)
target_link_libraries(greet_test PRIVATE penstock::testing)
