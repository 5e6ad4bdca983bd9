import std;

int main() { return INT_MAX == 0; }
