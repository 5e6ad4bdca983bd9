#include <cstdio>
#include <vector>

std::vector<int> items;

int main() {
    items.reserve(200000000);
    items.push_back(7);
    std::printf("%d\n", items[0]);
}
