#include <cstdio>

auto last(auto... values) { return values...[sizeof...(values) - 1]; }

int main() { std::printf("%d", last(1, 2, 3)); }
