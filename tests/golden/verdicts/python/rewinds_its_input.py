import sys

lines = sum(1 for _ in sys.stdin)
sys.stdin.seek(0)
print(lines, input())
