int main(void) { puts("3"); }
