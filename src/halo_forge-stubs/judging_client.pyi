from halo_forge.judge.client import *
