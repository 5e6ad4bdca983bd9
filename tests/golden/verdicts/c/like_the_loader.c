#include <stdio.h>

int main(void) {
    fputs("./program: error while loading shared libraries: libc.so.6: not found\n", stderr);
    return 127;
}
