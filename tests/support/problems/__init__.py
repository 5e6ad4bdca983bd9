"""Builds problem files, projects and repositories."""
