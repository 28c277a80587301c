#pragma once

#include <cstddef>
#include <string>

size_t Post(const std::string& letter);
