"""`halo-forge view`: serves the HTML report of results and of running runs. It only reads.

- `catalogue`: which runs may be shown
- `reader`: follows the files of one run, and keeps summaries and file offsets in memory, but no texts
- `search`: finds a text in the stored samples
- `site`: the pages and the data that they ask for
- `server`: HTTP, the token, and the check of the host

The page comes from `halo_forge.report.html`, but loads its texts from the server instead of embedding them.
"""
