"""Problems that are projects: `tree` reads their files, `prompt` shows them, and `keys` reads them from a record."""
