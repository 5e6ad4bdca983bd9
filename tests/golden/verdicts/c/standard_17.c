#include <stdio.h>

typedef enum { false, true } bool;
int twice();

int main(void) {
    bool nullptr = true;
    printf("%d\n", twice(nullptr));
}

int twice(int n) { return 2 * n; }
