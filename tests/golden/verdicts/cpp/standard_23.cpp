#include <expected>
#include <flat_map>
#include <format>
#include <generator>
#include <print>
#include <ranges>
#include <string>
#include <vector>

std::generator<int> squares(int count) {
    for (int n = 1; n <= count; ++n) co_yield n * n;
}

std::expected<int, std::string> half(int n) {
    if (n % 2) return std::unexpected(std::format("{} is odd", n));
    return n / 2;
}

int main() {
    auto sum = [](this auto self, int n) -> int { return n ? n + self(n - 1) : 0; };
    std::flat_map<int, int> sums{{3, sum(3)}};
    std::println("{} {} {}", squares(3) | std::ranges::to<std::vector>(), half(3).error(), sums[3]);
}
