from halo_forge.results.schema import *
