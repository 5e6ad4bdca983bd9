#include <print>

int main() { std::println("{:>3}", 4); }
