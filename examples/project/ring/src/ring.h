#ifndef RING_H
#define RING_H

constexpr int RING_CAPACITY = 4;

/* A queue of fixed size. All zeros is an empty one. */
struct ring {
    int items[RING_CAPACITY];
    int first, count;
};

/* Adds an item at the end. Returns false, and changes nothing, if the queue is full. */
bool ring_push(struct ring *ring, int item);

/* Takes the oldest item out. Returns false if the queue is empty. */
bool ring_pop(struct ring *ring, int *item);

#endif
