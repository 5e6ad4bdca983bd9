from halo_forge.training.split import *
