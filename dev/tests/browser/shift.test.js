// An analyst's shift: from 6,000 noisy alerts to a false positive, and its mute.
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { after, before, test } = require("node:test");
const { setTimeout: sleep } = require("node:timers/promises");
const { gzipSync } = require("node:zlib");
const { as, checkLooks, follow, open, openAlerts, reloadUntil, run, section, see, serve, startBrowser, stopAll, trawlctl } = require("./support.js");

const { DESK_NETNS, WORK } = process.env;
const [NOISE, SEVERE] = ["LOCAL telemetry to an unlisted port", "LOCAL SQL injection with UNION"];
// Each request fires both rules, so the second one shows when Suricata has judged it.
const [SEVERE_RULE, WITNESS_RULE] = ["1000108", "1000109"];
const REASON = "<b>a bank</b>, not SQL";
const ANSWER = "<h1>Credit union</h1>\n<p>We are open from nine to five, Monday to Friday.</p>\n";

const onDesk = (...command) => run("nsenter", `--net=${DESK_NETNS}`, ...command);

async function alertsOf(rule) {
  const lines = await trawlctl("alerts", "--rule", rule, "-o", "json", ...as("analyst"));
  return lines.split("\n").filter(Boolean).map((line) => JSON.parse(line));
}

/** Sends the harmless request, and returns the number of severe alerts so far. */
async function request() {
  const known = (await alertsOf(WITNESS_RULE)).length;
  await onDesk("curl", "-fsS", "-m5", "--compressed", "http://192.0.2.21/search.html?q=credit+union+opening+hours");
  for (let tries = 0; (await alertsOf(WITNESS_RULE)).length === known; tries++) {
    assert.ok(tries < 30, "the request raised no alert");
    await sleep(2000);
  }
  return (await alertsOf(SEVERE_RULE)).length;
}

/** Opens the form from the alert, as a colleague who was sent its ID. */
async function previewMute(t, user) {
  const [{ id }] = await alertsOf(SEVERE_RULE);
  const page = await open(t, (await serve("--open", id, ...as(user))).link);
  await see(page, `trawlctl ui --open ${id}`);
  await follow(page, page.getByRole("link", { name: "Mute this rule for 192.0.2.11" }), "Mute");
  await page.getByLabel("Reason").fill(REASON);
  await page.getByLabel("Duration").fill("75s");
  await page.getByRole("button", { name: "Preview" }).click();
  await see(page.locator("#yaml"), `ruleID: ${SEVERE_RULE}`);
  await see(page.locator("#preview"), /\b1 alert\b/);
  return page;
}

before(async () => {
  await startBrowser();
  fs.writeFileSync(`${WORK}/web/search.html`, ANSWER);
  fs.writeFileSync(`${WORK}/web/search.html.gz`, gzipSync(ANSWER));
  assert.equal(await request(), 1);
  await onDesk("bash", "-c", "for ((n = 1; n <= 6000; n++)); do echo $n >/dev/udp/192.0.2.22/7777; ((n % 50)) || sleep 0.1; done");
});
after(stopAll);

test("a severe alert among 6,000 leads to its rule and its request", async (t) => {
  const page = await openAlerts(t, (await serve(...as("analyst"))).link);
  const rule = (name) => page.getByRole("table", { name: /by rule/i }).getByRole("row", { name });
  await reloadUntil(page, rule(NOISE).filter({ hasText: "6,000" }));
  await checkLooks(page, "noisy-alerts");
  assert.match(await trawlctl("alerts", "--by-rule", ...as("analyst")), new RegExp(`${SEVERE}[^]*${NOISE}`));

  await follow(page, section(page, "Top hosts").getByRole("link", { name: "192.0.2.11", exact: true }), "Host 192.0.2.11");
  await rule(SEVERE).waitFor();
  await checkLooks(page, "noisy-host");
  await page.goBack();

  await rule(NOISE).getByRole("link", { name: "Hide" }).click();
  await rule(NOISE).waitFor({ state: "detached" });
  await checkLooks(page, "hidden-rule");
  await follow(page, rule(SEVERE).getByRole("link", { name: /UTC$/ }), `Alert: ${SEVERE}`);
  await see(section(page, "Rule"), 'http.uri; content:"union"; nocase;');
  assert.doesNotMatch(await page.content(), /opening/);
  await checkLooks(page, "false-positive");

  await page.getByRole("button", { name: "Show the transcript" }).click();
  await see(page.locator(".turn.client"), "GET /search.html?q=credit+union+opening+hours");
  await see(page.locator(".turn.server"), "<h1>Credit union</h1>");
  await see(page.locator(".turn.client mark b"), "union");
  assert.equal(await page.locator(".turn.server mark").count(), 0);
  await checkLooks(page, "transcript");
  await page.getByRole("link", { name: "Hex" }).click();
  await see(page.locator(".turn.client"), "47 45 54 20");
  await checkLooks(page, "transcript-hex");
});

test("an analyst gets the mute as YAML", async (t) => {
  const page = await previewMute(t, "analyst");
  await see(page, "You may not change this tap.");
  assert.equal(await page.getByRole("button", { name: "Mute" }).count(), 0);
  await checkLooks(page, "mute-yaml");
});

test("a mute silences its rule until it expires", async (t) => {
  const page = await previewMute(t, "admin");
  await checkLooks(page, "mute");
  await follow(page, page.getByRole("button", { name: "Mute" }), "Mutes");
  const mute = page.getByRole("row", { name: REASON });
  await reloadUntil(page, mute.getByText("Active"));
  await see(mute, /LOCAL [^]*system:serviceaccount:trawl-system:ui-admin/);
  assert.equal(await request(), 1);
  assert.ok((await trawlctl("tap", "describe", "office-mirror")).includes(REASON));
  await checkLooks(page, "mutes");

  await reloadUntil(page, mute.getByText("Expired"));
  assert.equal(await request(), 2);
  await mute.getByRole("button", { name: "Remove" }).click();
  await see(section(page, "Tap office-mirror"), "This tap has no mutes.");
});

test("a new mute does not take the focus from Unmute", async (t) => {
  const mute = (rule) => trawlctl("tap", "mute", "office-mirror", rule, "--reason", `reason ${rule}`, ...as("admin"));
  await mute(SEVERE_RULE);
  const page = await open(t, (await serve(...as("admin"))).link);
  await follow(page, page.getByRole("link", { name: "1 active mute" }), "Mutes");
  await page.getByRole("button", { name: "Unmute" }).focus();
  await mute(WITNESS_RULE);
  await see(page, `reason ${WITNESS_RULE}`);
  await page.keyboard.press("Enter");
  await see(page.locator("#result"), `no longer has a mute of rule ${SEVERE_RULE}`);
  await page.getByRole("row", { name: `reason ${WITNESS_RULE}` }).getByRole("button", { name: "Unmute" }).click();
  await see(section(page, "Tap office-mirror"), "This tap has no mutes.");
});
