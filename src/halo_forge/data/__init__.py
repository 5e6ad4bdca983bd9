"""The commands that check a problem set (`audit`) or make one from a repository (`from_repo`)."""

OFFERED = """
    audit.problem audit.run from_repo.build from_repo.folder from_repo.spec strengthen.problem strengthen.records
    strengthen.run
"""
