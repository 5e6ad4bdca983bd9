import std.compat;

int main() { printf("%d", std::max(3, 4)); }
