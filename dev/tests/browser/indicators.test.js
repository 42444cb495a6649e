// Values as they are pasted from a report, on a cluster, on one machine and on a file. All records are a real Suricata's.
const assert = require("node:assert/strict");
const { createHash } = require("node:crypto");
const fs = require("node:fs");
const { after, before, test } = require("node:test");
const { checkLooks, follow, go, open, reloadUntil, searched, section, see, serve, startBrowser, stopAll, trawlctl } = require("./support.js");

const { SEARCHED, SUBJECT, WORK } = process.env;
const HASH = createHash("sha256").update(fs.readFileSync(`${WORK}/implant/update.exe`)).digest("hex");
const [NAME, ADDRESS] = ["DNS or TLS name", "Address or network"];
const [UI, SEARCH] = searched();
let link;

const rows = (page) => page.getByRole("table", { name: "Records" }).locator("tbody tr");

/** Types values into the empty form of Records, by their labels. */
async function search(page, values) {
  await page.goto(new URL("records", page.url()).href);
  await page.getByText("More filters").click();
  // Other tests of this installation leave records.
  if (SEARCHED === "cluster") await page.getByLabel("Tap", { exact: true }).fill("office-mirror");
  for (const [label, value] of Object.entries(values)) await page.getByLabel(label, { exact: true }).fill(value);
  await page.getByRole("button", { name: "Search" }).click();
  await page.waitForURL(/records\?/);
  assert.deepEqual(await page.locator("#problem").allInnerTexts(), [], JSON.stringify(values));
}

/** Searches, and returns the text of all rows once each of the wanted ones is shown. */
async function find(page, values, ...wanted) {
  await search(page, values);
  for (const hasText of wanted) await reloadUntil(page, rows(page).filter({ hasText }), 15);
  return rows(page).allInnerTexts();
}

const each = (texts, pattern) => texts.forEach((text) => assert.match(text, pattern));

/** Opens the transcript of the alert with this message. */
async function transcript(page, values, message) {
  await find(page, values, message);
  await follow(page, rows(page).getByRole("link", { name: message }).first(), `Alert: ${message}`);
  await (await reloadUntil(page, page.getByRole("button", { name: "Show the transcript" }))).click();
  await page.locator(".transcript").waitFor();
}

const marks = (page) => page.locator(".turn mark b").allInnerTexts();

before(async () => {
  await startBrowser();
  ({ link } = await serve(...UI));
});
after(stopAll);

test("a name is found defanged, as a URL, with a wildcard and in a list", async (t) => {
  const page = await open(t, link);
  const download = [/cdn-update.example NOERROR/, /GET cdn-update.example\/update.exe/];
  for (const name of ["cdn-update[.]example", "hxxp://CDN-update[.]example/"]) each(await find(page, { [NAME]: name }, ...download), /cdn-update|implant|query/);
  each(await find(page, { [NAME]: "*.secure-update[.]example" }, /TLS/), /login.secure-update.example/);
  await find(page, { [NAME]: "old-client[.]example, login.secure-update[.]example," }, /old-client.example/, /login.secure-update.example/);
  await search(page, { [NAME]: "other-update[.]example" });
  await see(page, "No stored record matches");
});

test("a defanged URL finds its request, and no other of that host", async (t) => {
  const page = await open(t, link);
  each(await find(page, { URL: "hxxp://cdn-update[.]example/update.exe" }, /GET cdn-update.example\/update.exe/), /update.exe/);
  await find(page, { URL: "hxxp://[2001:db8::66]:8080/shell.php?cmd=id" }, /GET .*\/shell.php/);
});

test("a hash in capitals finds its file, whose page shows it", async (t) => {
  const page = await open(t, link);
  each(await find(page, { "Hash of a file": ` ${HASH.toUpperCase()} ` }, /update.exe/), /File/);
  await follow(page, rows(page).first().getByRole("rowheader").getByRole("link"), "File: ");
  await see(page, HASH);
});

test("the JA4 on the page of a handshake finds that client, and not another", async (t) => {
  const page = await open(t, link);
  for (const [name, version] of [["login.secure-update.example", 13], ["old-client.example", 12]]) {
    await find(page, { [NAME]: name }, /TLS/);
    await follow(page, rows(page).first().getByRole("rowheader").getByRole("link"), "TLS: ");
    const [ja4] = (await page.locator("main").innerText()).match(new RegExp(`t${version}d\\d{4}\\w\\w_[0-9a-f]{12}_[0-9a-f]{12}`));
    each(await find(page, { JA4: ja4 }, name), new RegExp(name));
  }
  await checkLooks(page, `${SEARCHED}-ja4`);
});

test("a lease has the name of its client, which the timeline shows", async (t) => {
  const page = await open(t, link);
  await find(page, { [ADDRESS]: "192.0.2[.]11:68" }, /dhcp/);
  await follow(page, rows(page).filter({ hasText: /dhcp/ }).first().getByRole("rowheader").getByRole("link"), "Log: ");
  await see(page, "desk-11");
  await find(page, { [ADDRESS]: "192.0.2.22:4445" }, /command in a datagram/);
  await follow(page, rows(page).getByRole("link", { name: "command in a datagram" }), "Alert: ");
  await see(section(page, "Timeline of 192.0.2.11"), /192.0.2.11 was observed as .*desk-11/);
  await see(section(page, "Timeline of 192.0.2.11"), /203.0.113.66 observed as .*\.example/);
});

test("what matched in a datagram is marked", async (t) => {
  const page = await open(t, link);
  await transcript(page, { [ADDRESS]: "192.0.2[.]22:4445" }, "LOCAL command in a datagram");
  await see(page.locator(".turn.client"), "whoami");
  await see(section(page, "What matched"), 'content:"run="');
  assert.deepEqual(await marks(page), ["run="]);
});

test("an alert over IPv6 is found by [address]:port, and has its marks and its host", async (t) => {
  const page = await open(t, link);
  each(await find(page, { [ADDRESS]: "[2001:DB8:0:0::66]:8080" }, /web shell/, /GET .*\/shell.php/), /\[2001:db8::66\]:8080/);
  await transcript(page, { [ADDRESS]: "2001:db8::/64" }, "LOCAL web shell command");
  await see(page.locator(".transcript h2"), "[2001:db8::66]:8080");
  await see(page.locator(".turn.server"), "uid=33(www-data)");
  assert.deepEqual(await marks(page), ["/shell.php", "cmd="]);
  await page.getByRole("link", { name: "Back to the record" }).click();
  await reloadUntil(page, section(page, "Timeline of 2001:db8::11").getByRole("row", { name: /GET .*\/shell.php/ }));
  await checkLooks(page, `${SEARCHED}-ipv6`);
  await follow(page, section(page, "Flow").getByRole("link", { name: "2001:db8::11", exact: true }), "Host 2001:db8::11");
  await see(page, "LOCAL web shell command");
});

test("the start of an ID opens its record", async (t) => {
  const { id } = JSON.parse(await trawlctl("alerts", "--rule", "1000111", "--limit", "1", "-o", "json", ...SEARCH));
  const page = await open(t, (await serve("--open", id.slice(0, 8), ...UI)).link);
  await see(page, "Alert: LOCAL command in a datagram");
  await go(page, "Records");
  await page.goto(new URL(`record?id=${id.slice(0, 10)}`, page.url()).href);
  await see(section(page, "Flow"), id);
});

test("a segment that the mirror has lost is a gap between the other two", async (t) => {
  const page = await open(t, link);
  await transcript(page, { [ADDRESS]: "192.0.2.22:4446" }, "LOCAL upload of a secret");
  assert.match(await page.locator(".transcript").innerText(), /BEGIN SECRET[^]*Gap: the file lacks 777 bytes of the client[^]*END SECRET/);
  // Suricata raises this alert at the end of the connection, so the lost bytes could have matched too.
  assert.match(await section(page, "What matched").innerText(), /bytes before the alert are missing/);
  assert.deepEqual(await marks(page), []);
  await checkLooks(page, `${SEARCHED}-gap`);
});

test("a capture whose ring has overflowed shows its losses by stage", { skip: SEARCHED !== "machine" }, async (t) => {
  const file = `${SUBJECT}/${fs.readdirSync(SUBJECT).find((name) => /^period-.*pcapng$/.test(name))}`;
  const { lostRing } = JSON.parse(fs.readFileSync(`${file}.manifest.json`)).lossBalance;
  assert.ok(lostRing > 1000, `${lostRing}`);
  const page = await open(t, (await serve(file)).link);
  await go(page, "File");
  await see(section(page, "Loss by stage").getByRole("row", { name: /^Receive ring/ }), lostRing.toLocaleString("en"));
  await see(page.locator(".tiles"), lostRing.toLocaleString("en"));
  await see(page, /packets of the interface were lost/);
  await checkLooks(page, "losses");
});
