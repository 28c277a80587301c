#pragma once

inline int HourOfPost() { return 9; }
