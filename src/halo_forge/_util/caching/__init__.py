"""The user's cache, downloads into it, and caches in memory. Start in `cache`, which lists its parts."""
