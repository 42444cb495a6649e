// The same investigation on a cluster, on one machine and on a file. It only reads, so its traffic has ended when it begins.
const assert = require("node:assert/strict");
const { createHash } = require("node:crypto");
const fs = require("node:fs");
const { after, before, test } = require("node:test");
const { checkLooks, follow, go, open, reloadUntil, searched, section, see, serve, startBrowser, stopAll, trawlctl } = require("./support.js");

const { SEARCHED, WORK } = process.env;
const IMPLANT = fs.readFileSync(`${WORK}/implant/update.exe`);
const HASH = createHash("sha256").update(IMPLANT).digest("hex");
const [CHECK_IN, NOISE] = ["LOCAL implant checks in", "LOCAL telemetry to an unlisted port"];
const [UI, SEARCH] = searched();
let link;

const looks = (page, name) => checkLooks(page, `${SEARCHED}-${name}`);
const rule = (page, name) => section(page, "By rule").getByRole("row", { name });

async function alerts(t, options) {
  const page = await open(t, link, options);
  await go(page, "Alerts");
  if (SEARCHED === "cluster") {
    // Other tests of this installation leave alerts, whose hosts would fill the lists.
    await page.getByLabel("Tap", { exact: true }).fill("office-mirror");
    await page.getByRole("button", { name: "Search" }).click();
    await page.waitForURL(/tap=office-mirror/);
  }
  await section(page, "By rule").waitFor();
  return page;
}

async function checkIn(t) {
  const page = await alerts(t);
  await follow(page, (await reloadUntil(page, rule(page, CHECK_IN))).getByRole("link", { name: /UTC$/ }), `Alert: ${CHECK_IN}`);
  return page;
}

before(async () => {
  await startBrowser();
  ({ link } = await serve(...UI));
});
after(stopAll);

test("a severe alert among thousands is found, and the noise can be hidden", async (t) => {
  const page = await alerts(t);
  await reloadUntil(page, rule(page, CHECK_IN));
  await see(rule(page, NOISE), /\d,\d{3}/);
  await see(section(page, "Top hosts"), "203.0.113.66");
  await looks(page, "alerts");
  await rule(page, NOISE).getByRole("link", { name: "Hide" }).click();
  await rule(page, NOISE).waitFor({ state: "detached" });
  await rule(page, CHECK_IN).waitFor();
});

test("an alert leads to each step of the intrusion, to what matched and to the download", async (t) => {
  const page = await checkIn(t);
  const row = (name) => section(page, "Timeline of 192.0.2.11").getByRole("row", { name }).first();
  await see(section(page, "Rule"), 'content:"bot_id="');
  for (const step of [/cdn-update.example NOERROR/, /GET cdn-update.example\/update.exe/, new RegExp(HASH)]) {
    await reloadUntil(page, row(step));
  }
  await looks(page, "alert");
  await page.getByRole("button", { name: "Show the transcript" }).click();
  await see(page.locator(".turn.client"), "POST /gate.php");
  await see(section(page, "What matched"), 'content:"bot_id="');
  assert.deepEqual(await page.locator(".turn mark b").allInnerTexts(), ["/gate.php", "bot_id="]);
  await looks(page, "transcript");
  await page.getByRole("link", { name: "Back to the record" }).click();
  await row(/GET cdn-update.example\/update.exe/).getByRole("button").click();
  await see(page.locator(".transcript"), HASH);
  const [download] = await Promise.all([page.waitForEvent("download"), page.getByRole("link", { name: "Save body 1" }).click()]);
  assert.deepEqual(fs.readFileSync(await download.path()), IMPLANT);
});

test("an alert leads to its host, and to a connection that raised none", async (t) => {
  const page = await checkIn(t);
  await follow(page, section(page, "Flow").getByRole("link", { name: "192.0.2.11", exact: true }), "Host 192.0.2.11");
  await follow(page, page.getByRole("link", { name: "cdn-update.example", exact: true }).first(), "Records");
  await see(page.getByRole("table", { name: "Records" }), "update.exe");
  await page.goBack();
  const peer = await reloadUntil(page, section(page, "Outbound connections").getByRole("link", { name: /with 192\.0\.2\.22 8443$/ }));
  await looks(page, "host");
  await follow(page, peer, "Records");
  await looks(page, "records");
  await follow(page, page.getByRole("table", { name: "Records" }).getByRole("rowheader").first().getByRole("link"), "Connection: ");
  assert.equal(await section(page, "Related records").getByRole("row", { name: /Alert/ }).count(), 0);
});

test("without scripts, a bar and a rule narrow the alerts", async (t) => {
  const page = await alerts(t, { javaScriptEnabled: false });
  await page.locator("svg.severities a").first().click();
  await page.waitForURL(/since=.+&until=/);
  await section(page, "By rule").getByRole("rowheader").first().getByRole("link").click();
  await page.waitForURL(/until=.*rule=/);
  assert.equal(await section(page, "By rule").getByRole("rowheader").count(), 1);
});

test("HTML and query syntax in a rule and a DNS name stay text", async (t) => {
  const page = await alerts(t);
  const alert = await reloadUntil(page, rule(page, "<img src=x onerror=alert(1)> | stats count()"));
  await follow(page, alert.getByRole("link", { name: /UTC$/ }), "Alert: <img src=x");
  await see(section(page, "Flow"), "<img src=x onerror=alert(2)>");
  const content = await page.content();
  assert.deepEqual(["<img", "\u202e", "\x1b"].filter((raw) => content.includes(raw)), []);
  await looks(page, "hostile");
  await follow(page, section(page, "Flow").getByRole("link", { name: "hostile.example" }), "Records");
  await see(page.getByRole("table", { name: "Records" }), "<img src=x onerror=alert(1)>");
});

test("invalid input is named and kept", async (t) => {
  const page = await alerts(t);
  await page.getByLabel("Address or network").fill("192.0.2.11 OR *");
  await page.keyboard.press("Enter");
  await see(page.getByRole("alert"), "Address or network: not an IP address");
  assert.equal(await page.getByLabel("Address or network").inputValue(), "192.0.2.11 OR *");
  await looks(page, "invalid");
});

test("the commands find the same, and their ID opens the page", async (t) => {
  assert.match(await trawlctl("alerts", "--by-rule", ...SEARCH), new RegExp(`${CHECK_IN}[^]*${NOISE}`));
  const { id } = JSON.parse(await trawlctl("alerts", "--rule", "1000110", "--limit", "1", "-o", "json", ...SEARCH));
  assert.match(await trawlctl("timeline", id, ...SEARCH), new RegExp(`cdn-update.example NOERROR[^]*${HASH}[^]*${CHECK_IN}`));
  assert.match(await trawlctl("search", "--hash", HASH, ...SEARCH), /update.exe/);
  await see(await open(t, (await serve("--open", id, ...UI)).link), `Alert: ${CHECK_IN}`);
});

test("the pages of a file speak of no tap, sensor or policy", { skip: SEARCHED !== "file" }, async (t) => {
  const page = await checkIn(t);
  for (const name of ["Alerts", "Records"]) {
    assert.doesNotMatch(await page.locator("body").textContent(), /\b(taps?|sensors?|policy|policies|cluster)\b(?! flow)/i);
    await go(page, name);
    assert.equal(await page.getByLabel("Period").inputValue(), "all");
  }
  await go(page, "File");
  await looks(page, "file");
});
