// The pages that search. dev/tests/browser.sh prepares the alerts, and a transfer to port 8443 that raises none.
const assert = require("node:assert/strict");
const { after, before, test } = require("node:test");
const { as, checkLooks, follow, go, open, openAlerts, reloadUntil, section, see, serve, startBrowser, stopAll, trawlctl } = require("./support.js");

const LOG4J = "LOCAL Log4j JNDI lookup in a User-Agent header";
let link;

before(async () => {
  await startBrowser();
  ({ link } = await serve(...as("analyst")));
});
after(stopAll);

test("an alert leads to its host, to a connection that raised none, and to its packets", async (t) => {
  const page = await openAlerts(t, link);
  const rule = await reloadUntil(page, section(page, "By rule").getByRole("row", { name: LOG4J }));
  for (const words of ["beacon to a listed", "remote login ports"]) await see(section(page, "By rule"), words);
  await see(section(page, "Top hosts"), "203.0.113.66");
  await checkLooks(page, "alerts");

  await follow(page, rule.getByRole("link", { name: /UTC$/ }), `Alert: ${LOG4J}`);
  assert.equal(await page.getByRole("link", { name: "CVE-2021-44228" }).getAttribute("rel"), "noreferrer");
  await reloadUntil(page, section(page, "Decision of the policies").getByRole("row", { name: /around-severe-alerts.*Created/ }));
  await reloadUntil(page, section(page, "Related records").getByRole("row", { name: /Connection/ }));
  await reloadUntil(page, section(page, "Packets").getByRole("row", { name: /auto-.*Completed/ }));
  await checkLooks(page, "alert");

  await follow(page, section(page, "Flow").getByRole("link", { name: "192.0.2.11", exact: true }), "Host 192.0.2.11");
  const peer = await reloadUntil(page, section(page, "Outbound connections").getByRole("link", { name: /with 192\.0\.2\.22 8443$/ }));
  await checkLooks(page, "host");
  await follow(page, peer, "Records");
  await checkLooks(page, "records");
  await follow(page, page.getByRole("table", { name: "Records" }).getByRole("rowheader").first().getByRole("link"), "Connection: ");
  assert.equal(await section(page, "Related records").getByRole("row", { name: /Alert/ }).count(), 0);
  for (const words of ["No stored capture", "In the history."]) await see(section(page, "Packets"), words);
  await checkLooks(page, "connection");

  await page.getByRole("button", { name: "Cut the packets from the history" }).dblclick();
  await see(page.locator("main > p"), "Completed");
  await page.getByRole("button", { name: "Read the packets" }).click();
  await see(page, "The file matches its manifest, and a trusted key signed the manifest.");
  const flows = await section(page, "Largest flows").locator("tbody tr").allInnerTexts();
  assert.ok(flows.length > 0 && flows.every((flow) => flow.includes("192.0.2.22:8443")), flows.join());
  const { items } = JSON.parse(await trawlctl("capture", "list", "-o", "json"));
  const cuts = items.filter((job) => job.metadata.name.startsWith("flow-"));
  assert.equal(cuts.length, 1, "a double click makes one job");
  assert.ok(cuts[0].status.packetCount >= 20);

  await follow(page, page.getByRole("link", { name: "Show the record" }), "Connection: ");
  await see(section(page, "Packets"), cuts[0].metadata.name);
});

test("an archived alert leads to a verified file of its flow", async (t) => {
  const page = await openAlerts(t, link);
  await section(page, "By rule").getByRole("link", { name: LOG4J }).click();
  await page.waitForURL(/rule=/);
  const row = await reloadUntil(page, section(page, "Newest alerts").getByRole("row").filter({ hasText: "archived" }));
  await follow(page, row.getByRole("link", { name: LOG4J }), `Alert: ${LOG4J}`);
  await page.getByRole("button", { name: "Get the packets from the archive" }).click();
  await see(page.locator("main > p"), "Completed");
  await page.getByRole("button", { name: "Read the packets" }).click();
  await see(page, "The file matches its manifest, and a trusted key signed the manifest.");
  await see(section(page, "Timeline"), "The file is from the archive.");
  assert.equal(await section(page, "Largest flows").locator("tbody tr").count(), 1);
});

test("a viewer gets no alert", async (t) => {
  const page = await open(t, (await serve(...as("viewer"))).link);
  await go(page, "Alerts");
  await see(page, "this page says nothing about your traffic");
  assert.doesNotMatch(await page.content(), /192\.0\.2\.11|LOCAL/);
  await checkLooks(page, "denied");
});
