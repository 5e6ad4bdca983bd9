"""Logs results to experiment trackers. Each tracker has its own module and its own optional dependency."""
