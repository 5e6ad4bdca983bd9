#include <stdckdint.h>
#include <stdio.h>

enum size : unsigned char { SMALL = 0b10 };

[[nodiscard]] static bool overflows(int a, int) { return ckd_add(&a, a, 2'000'000'000); }

int main() {
    constexpr int large = 1'000'000'000;
    auto half = SMALL / 4.0;
    typeof(half) *none = nullptr;
    printf("%d %.1f %d\n", overflows(large, 0), half, none == nullptr);
}
