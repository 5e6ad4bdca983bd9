"""The sentences, numbers and table cells that several formats share. Nothing here lays them out."""
