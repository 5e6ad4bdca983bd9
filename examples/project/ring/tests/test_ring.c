#include <stdio.h>

#include "../src/ring.h"

static bool refuses_when_full() {
    struct ring ring = {};
    for (int i = 0; i < RING_CAPACITY; i++)
        if (!ring_push(&ring, i)) return false;
    return !ring_push(&ring, 9);
}

static bool wraps_around() {
    struct ring ring = {};
    int item;
    ring_push(&ring, 100);
    for (int i = 100; i < 120; i++) {
        if (!ring_push(&ring, i + 1) || !ring_pop(&ring, &item)) return false;
        if (item != i || ring.first >= RING_CAPACITY) return false;
    }
    return true;
}

/* The report is in the Test Anything Protocol. */
int main() {
    printf("%s 1 - refuses when full\n", refuses_when_full() ? "ok" : "not ok");
    printf("%s 2 - wraps around\n", wraps_around() ? "ok" : "not ok");
}
