#pragma once

#include <string>

inline std::string NameOfClient() { return "Ann"; }
