Since C++23, one import gives the whole library:

```cpp
import std;

int main() {
    std::vector<int> numbers{3, 1, 2};
    std::ranges::sort(numbers);
    std::println("{}", numbers);
}
```
