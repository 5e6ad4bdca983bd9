#include "ring.h"

bool ring_push(struct ring *ring, int item) {
    if (ring->count == RING_CAPACITY) return false;
    ring->items[ring->first + ring->count++] = item;
    return true;
}

bool ring_pop(struct ring *ring, int *item) {
    if (ring->count == 0) return false;
    *item = ring->items[ring->first++];
    ring->count--;
    return true;
}
