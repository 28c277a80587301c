"""How unary calls and the worker's stream use a grpcio channel."""
