#pragma once

#include <penstock/client/typed/task_definition.h>
#include <penstock/worker/worker.h>

inline const penstock::TaskDefinition<std::string, std::string> kGreet("greetings", "greet");

inline std::string Greet(penstock::TaskContext&, const std::string& name) { return "Hello, " + name; }
