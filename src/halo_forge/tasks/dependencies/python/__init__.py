"""Installs Python packages, for ``data from-repo --install`` and for ``--python requirements.txt``.

`declared` reads the requirements, `installing` runs uv, and `environment` makes a whole environment in the cache.
"""
