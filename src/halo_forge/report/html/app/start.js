// Starts the parts of the page that show samples.

setUpFilters();
setUpList();
setUpDetail();
setUpLinks();
followLink({ isFirst: true });
if (index.server) followRuns();
