import io
import os

readline = io.BytesIO(os.read(0, os.fstat(0).st_size)).readline
print(sum(1 for _ in iter(readline, b"")))
