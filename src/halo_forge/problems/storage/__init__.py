"""Downloads sets from the hub, and keeps large ones on disk and in the cache."""
