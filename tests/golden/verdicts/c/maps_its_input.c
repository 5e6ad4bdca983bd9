#include <stdio.h>
#include <sys/mman.h>
#include <sys/stat.h>

int main(void) {
    struct stat input;
    if (fstat(0, &input) != 0) return 1;
    const char *text = mmap(NULL, input.st_size, PROT_READ, MAP_PRIVATE, 0, 0);
    if (text == MAP_FAILED) return 2;
    long lines = 0;
    for (off_t at = 0; at < input.st_size; at++) lines += text[at] == '\n';
    printf("%ld\n", lines);
}
