// Starts the parts of the page that show samples.

setUpFilters();
setUpList();
setUpPrintedList();
setUpDetail();
setUpLinks();
followLink({ isFirst: true });
if (index.server) followRuns();
