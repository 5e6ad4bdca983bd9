"""Modules that have moved. `halo_forge` also looks here, so that they can be imported under their former names."""
