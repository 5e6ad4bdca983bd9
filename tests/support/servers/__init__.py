"""Model servers for tests, all on loopback. Most tests use the mock in `serving`; `real_servers` has real ones."""
