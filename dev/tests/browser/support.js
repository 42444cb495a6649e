// A browser, the servers of trawlctl ui that it looks at, and what is checked of every page.
const assert = require("node:assert/strict");
const { spawn, execFile } = require("node:child_process");
const fs = require("node:fs");
const path = require("node:path");
const readline = require("node:readline");
const { setTimeout: sleep } = require("node:timers/promises");
const { promisify } = require("node:util");
const { chromium } = require("playwright-core");

const env = process.env;
/** SEARCHED is "cluster", "machine" or "file". */
const NAMESPACE = (env.SEARCHED ?? "cluster") === "cluster" ? ["-n", "trawl-system"] : [];
const SCREENSHOTS = env.TRAWL_SCREENSHOTS ?? env.WORK;
const CHECKER = fs.readFileSync(require.resolve("accessibility-checker-engine/ace.js"), "utf8");
const servers = [];
const problemsOf = new WeakMap();
let browser;

const run = async (program, ...args) => (await promisify(execFile)(program, args, { maxBuffer: 64 << 20 })).stdout.trim();
const trawlctl = (...args) => run(env.TRAWLCTL, ...NAMESPACE, ...args);

/** The flags of a user of browser.sh. */
function as(user) {
  return [
    ["--kubeconfig", `${env.WORK}/${user}.kubeconfig`],
    ["--gateway", env.TRAWL_GATEWAY_URL, "--gateway-ca", env.TRAWL_GATEWAY_CA],
  ].flat();
}

/** The flags of trawlctl ui, and those of a search, for what SEARCHED and SUBJECT name. */
function searched() {
  const [local, rules] = [[`--local=${env.SUBJECT}`], ["--rules", `${__dirname}/office.rules`]];
  if (env.SEARCHED === "cluster") return [as("analyst"), as("analyst")];
  return env.SEARCHED === "machine" ? [local, local] : [[env.SUBJECT, ...rules], ["--file", env.SUBJECT, ...rules]];
}

const LEDGER = [
  ["--endpoint", env.S3_ENDPOINT, "--bucket", env.S3_LEDGER_BUCKET, "--ca", env.S3_CA],
  ["--credentials-dir", `${env.S3_CREDENTIALS}/auditor`],
].flat();

async function startBrowser() {
  browser = await chromium.launch({
    executablePath: await run("sh", "-c", 'command -v "${CHROMIUM:-chromium}"'),
    args: ["--disable-gpu", "--disable-quic", "--host-resolver-rules=MAP attacker.example 127.0.0.1"],
  });
}

async function stopAll() {
  servers.forEach((server) => server.kill());
  await browser?.close();
}

/** Starts trawlctl ui, and returns its process and its link. */
async function serve(...args) {
  const server = spawn(env.TRAWLCTL, [...NAMESPACE, "ui", "--no-browser", ...args], { stdio: ["ignore", "pipe", "inherit"] });
  servers.push(server);
  for await (const link of readline.createInterface(server.stdout)) return { server, link };
  assert.fail("trawlctl ui has printed no link");
}

/** Opens a link in a new profile. The test fails if the page reports an error, or asks for anything of another origin. */
async function open(test, link, options = {}) {
  const context = await browser.newContext({ viewport: { width: 1440, height: 900 }, ...options });
  const [page, problems] = [await context.newPage(), []];
  problemsOf.set(page, problems);
  page.setDefaultTimeout(60_000);
  page.on("request", (request) => new URL(request.url()).origin === new URL(link).origin || problems.push(request.url()));
  page.on("pageerror", (error) => problems.push(error.message));
  page.on("console", (message) => message.text().includes("Content Security Policy") && problems.push(message.text()));
  test.after(async () => {
    await context.close();
    assert.deepEqual(problems, []);
  });
  await page.goto(link);
  return page;
}

const see = (scope, text) => scope.getByText(text).first().waitFor();
const go = (page, name) => page.getByRole("navigation", { name: "Pages", exact: true }).getByRole("link", { name }).click();
const section = (page, name) => page.locator("section", { has: page.getByRole("heading", { name, exact: true }) });

/** The pages that search do not update themselves, and Suricata logs a connection a minute after its end. */
async function reloadUntil(page, wanted, maxTries = 75) {
  for (let tries = 0; !(await wanted.count()); tries++) {
    assert.ok(tries < maxTries, `not shown: ${wanted}\n${await page.locator("main").innerText()}`);
    await sleep(2000);
    await page.reload();
  }
  return wanted.first();
}

async function openAlerts(t, link, options) {
  const page = await open(t, link, options);
  await go(page, "Alerts");
  await page.getByLabel("Period").selectOption("15m");
  // Other tests of this installation leave alerts, whose hosts would fill the lists.
  await page.getByLabel("Tap", { exact: true }).fill("office-mirror");
  await page.getByRole("button", { name: "Search" }).click();
  await page.waitForURL(/period=15m/);
  await page.waitForURL(/tap=office-mirror/);
  return page;
}

/** Clicks a link, and waits for the page with this heading. */
async function follow(page, link, heading) {
  await link.click();
  await page.getByRole("heading", { level: 1, name: heading }).waitFor();
  await page.waitForLoadState();
}

/** Clicks a button, and returns the path of the file that the browser has saved. */
async function save(page, button) {
  const [download] = await Promise.all([page.waitForEvent("download"), page.getByRole("button", { name: button }).click()]);
  const file = path.join(env.WORK, download.suggestedFilename());
  await download.saveAs(file);
  return file;
}

/** The violations of WCAG 2.2 A and AA that IBM's Equal Access checker finds. */
async function violations(page) {
  await page.evaluate(`${CHECKER}; window.checker = new ace.Checker(); 0`);
  return page.evaluate(async () => {
    const { results } = await window.checker.check(document, ["WCAG_2_2"]);
    const failed = results.filter(({ value }) => value[0] === "VIOLATION" && value[1] === "FAIL");
    return failed.map(({ ruleId, message, snippet }) => `${ruleId}: ${message} ${snippet}`);
  });
}

/** Checks a page in both widths and both color schemes, and takes its pictures. */
async function checkLooks(page, name) {
  const backgrounds = new Set();
  for (const [width, colorScheme] of [[360, "dark"], [360, "light"], [1440, "dark"], [1440, "light"]]) {
    await page.setViewportSize({ width, height: 900 });
    await page.emulateMedia({ colorScheme });
    await page.screenshot({ path: `${SCREENSHOTS}/${name}-${width}-${colorScheme}.png`, fullPage: width < 1440 });
    assert.equal(await page.evaluate(() => document.documentElement.scrollWidth), width, `${name} scrolls sideways`);
    // They fail the test at its end, so that one run shows those of all pages.
    problemsOf.get(page).push(...(await violations(page)).map((text) => `${name}, ${width}, ${colorScheme}: ${text}`));
    backgrounds.add(await page.evaluate(() => getComputedStyle(document.body).backgroundColor));
  }
  await page.screenshot({ path: `${SCREENSHOTS}/${name}-whole.png`, fullPage: true });
  assert.equal(backgrounds.size, 2);
}

module.exports = { LEDGER, as, checkLooks, follow, go, open, openAlerts, reloadUntil, run, save, searched, section, see, serve, startBrowser, stopAll, trawlctl, violations };
