"""A module for each command that carries it out and prints its output. `halo_forge.cli.commands` has the options."""
