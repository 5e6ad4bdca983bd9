"""The named sets, with one file for each. `benchmarks` lists those that come from the Hugging Face hub."""
