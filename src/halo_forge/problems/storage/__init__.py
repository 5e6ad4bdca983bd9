"""Downloads sets from the hub, and keeps converted ones in the cache."""
