typedef enum { false, true } bool;

int main(void) { return missing; }
