"""`halo-forge view`: serves the HTML report of results and of running runs. It only reads.

- `catalogue`: which runs may be shown
- `reader`: follows the files of one run, and keeps summaries and file offsets in memory, but no texts
- `search`: finds a text in the stored samples
- `site`: which runs each address shows, and the list of runs
- `selection`: the page of some runs and the data that it asks for, with `suite_status`, `writing` and `pauses`
- `server`: HTTP, the token, and the check of the host

The page comes from `halo_forge.report.html`, but loads its texts from the server instead of embedding them.
"""
