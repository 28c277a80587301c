#include "outbox.h"

int main() { return Post("Dear Ann") == 1 ? 0 : 1; }
