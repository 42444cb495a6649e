// Hunts on a cluster, on one machine and on a file. They run last, because on a sensor the hit of a rule becomes an alert.
const assert = require("node:assert/strict");
const { createHash } = require("node:crypto");
const fs = require("node:fs");
const { after, before, test } = require("node:test");
const { checkLooks, go, open, reloadUntil, searched, section, see, serve, startBrowser, stopAll } = require("./support.js");

const { SEARCHED, WORK } = process.env;
const HASH = createHash("sha256").update(fs.readFileSync(`${WORK}/implant/update.exe`)).digest("hex");
const [UI] = searched();
let link;

const looks = (page, name) => checkLooks(page, `${SEARCHED}-${name}`);

before(async () => {
  await startBrowser();
  ({ link } = await serve(...UI));
});
after(stopAll);

async function hunt(t, what, text) {
  const page = await open(t, link);
  await go(page, "Hunt");
  await page.getByRole("radio", { name: what }).check();
  await page.getByLabel("Indicators or rules").fill(text);
  // Other tests of this installation leave taps.
  if (SEARCHED === "cluster") await page.getByLabel("Tap", { exact: true }).fill("office-mirror");
  await looks(page, "hunt-form");
  await page.getByRole("button", { name: "Hunt" }).click();
  await section(page, "Covered").waitFor({ timeout: 60_000 });
  return page;
}

test("a report's indicators are found, with what was searched, and lead to their records", async (t) => {
  const page = await hunt(t, "Indicators", `The implant ${HASH} calls cdn-update[.]example, or else <b>absent.example</b>.`);
  await see(section(page, "Covered"), /Searched [\d,]+ records for 3 indicators/);
  assert.deepEqual((await section(page, "Hits").getByRole("rowheader").allInnerTexts()).sort(), ["cdn-update.example", HASH].sort());
  await looks(page, "hunt");
  await section(page, "Hits").getByRole("row", { name: HASH }).getByRole("link").first().click();
  await see(page, "update.exe");
});

test("a new rule finds a stored request, which leads to its transcript", async (t) => {
  const page = await hunt(t, "Matches", 'alert http any any -> any any (msg:"<i>tool"; http.uri; content:"/update.exe"; sid:7;)');
  await see(section(page, "Covered"), "ran 1 rule");
  await looks(page, "hunt-rules");
  await page.getByRole("link", { name: "Rule 7: <i>tool" }).first().click();
  // On a sensor, the link leads to the new alert.
  if (SEARCHED !== "file") await (await reloadUntil(page, page.getByRole("button", { name: "Show the transcript" }))).click();
  await see(page.locator(".turn.client"), "GET /update.exe");
});
