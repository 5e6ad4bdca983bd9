// Prints what a function returns for each input as a Python literal, or an empty line if it fails, is slow, or varies.
#include <bits/stdc++.h>
#include <sys/time.h>
#include <sys/wait.h>
#include <unistd.h>
$using

#define main halo_forge_other_main
$program
#undef main

extern "C" void __asan_on_error() { _exit(1); }  // its report takes long

namespace halo_forge {
template <class T, class = void> constexpr bool is_pair = false;
template <class T> constexpr bool is_pair<T, std::void_t<typename T::first_type>> = true;

inline std::string quoted(const std::string &text) {
    std::string result = "\"";
    for (char c : text) {
        if (c < ' ' && c != '\n') _exit(1);
        result += c == '\n' ? std::string("\\n") : std::string(c == '"' || c == '\\', '\\') + c;
    }
    return result + '"';
}

template <class T> std::string literal(const T &value) {
    if constexpr (std::is_same_v<T, bool>) {
        return value ? "True" : "False";
    } else if constexpr (std::is_same_v<T, char>) {
        return "b" + halo_forge::quoted(std::string(1, value));
    } else if constexpr (std::is_integral_v<T>) {
        return std::to_string(value);
    } else if constexpr (std::is_floating_point_v<T>) {
        char text[40];
        snprintf(text, sizeof text, "%#.12g", double(value));
        return text;
    } else if constexpr (std::is_same_v<T, std::string>) {
        return halo_forge::quoted(value);
    } else if constexpr (is_pair<T>) {
        return "[" + literal(value.first) + "," + literal(value.second) + "]";
    } else {
        std::string items;
        for (const typename T::value_type &item : value) items += literal(item) + ",";
        return "[" + items + "]";
    }
}

// Two calls see different garbage on the stack, which shows whether a result depends on an uninitialised variable.
__attribute__((noinline, no_sanitize_address)) inline void fill_stack(char byte) {
    volatile char stack[1 << 15];
    for (auto &cell : stack) cell = byte;
}

inline void probe(std::string (*call)()) {
    if (fork() == 0) {
        int report = dup(1);
        close(1);
        itimerval limit = {{0, 0}, {0, 200000}};
        setitimer(ITIMER_PROF, &limit, nullptr);
        fill_stack(0);
        std::string first = call();
        fill_stack(0x55);
        if (first == call() && first.size() <= $max_chars) write(report, first.data(), first.size());
        _exit(0);
    }
    wait(nullptr);
    write(1, "\n", 1);
}
}  // namespace halo_forge

int main() {
$calls
}
