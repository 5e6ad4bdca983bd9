from halo_forge.judge.workspace import *
