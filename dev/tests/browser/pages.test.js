// The pages of trawlctl ui. dev/tests/browser.sh prepares the installation, and the capture of an alert.
const assert = require("node:assert/strict");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const { after, before, test } = require("node:test");
const { LEDGER, as, checkLooks, go, open, save, section, see, serve, startBrowser, stopAll, trawlctl, violations } = require("./support.js");

const { CAPTURE, WORK } = process.env;
const EVENTS = `${__dirname}/../../../crates/formats/events/tests/data/eve/eve.json`;
const FILE = `${WORK}/evidence.pcapng`;
let link, status;

before(async () => {
  await startBrowser();
  ({ link } = await serve(...as("analyst"), ...LEDGER));
  ({ status } = JSON.parse(await trawlctl("capture", "describe", CAPTURE, "-o", "json")));
  await trawlctl("capture", "download", CAPTURE, "-o", FILE, ...as("analyst"));
});
after(stopAll);

async function openCapture(t, link, options) {
  const page = await open(t, link, options);
  await go(page, "Captures");
  await page.getByLabel("Search").fill("UPLOAD 192.0.2.11");
  await page.getByRole("button", { name: "Search" }).click();
  await see(page, /^1 of \d+ capture/);
  await page.getByRole("link", { name: CAPTURE }).click();
  return page;
}

test("a capture shows its evidence, and downloads verified files", async (t) => {
  const page = await openCapture(t, link);
  assert.doesNotMatch(page.url(), /secret/);
  await see(page, "which was not read yet");
  await page.getByRole("button", { name: "Read the packets" }).click();
  await see(page, "The file matches its manifest, and a trusted key signed the manifest.");
  await see(page.locator(".tiles"), status.packetCount.toLocaleString("en"));
  const timeline = page.getByRole("img", { name: /^Packets per second/ }).first();
  for (const words of ["Trigger", /Requested: 8\.\ds/, "Covered:"]) await see(timeline, words);
  assert.ok((await timeline.locator(".bar").count()) > 10);
  assert.match(await section(page, "Largest flows").locator("tbody tr").first().innerText(), /192\.0\.2\.22:9000/);
  await see(section(page, "Protocols"), "UDP");
  await see(section(page, "Loss by stage"), "not signed");
  await see(section(page, "Filter"), "VLAN tags");
  const records = page.getByRole("table", { name: "Ledger records" });
  for (const words of ["capturejob.policy_create", "capturejob.transition", "artifact.download", "ui-analyst"]) await see(records, words);
  await checkLooks(page, "capture");

  const [file, manifest] = [await save(page, "Download pcapng"), await save(page, "Download manifest")];
  assert.match(await trawlctl("capture", "verify", file, "--manifest", manifest), new RegExp(`${status.sha256}[^]*signature verified`));
  assert.match(fs.readFileSync(await save(page, "Save report"), "utf8"), /Verified\.[^]*artifact\.download/);
});

test("a report stands alone, prints, and holds a manifest that verifies", async (t) => {
  await trawlctl("capture", "report", CAPTURE, "-o", `${WORK}/report.html`, ...as("analyst"), ...LEDGER);
  const page = await open(t, `file://${WORK}/report.html`, { offline: true });
  for (const words of ["a trusted key signed the manifest", status.sha256, "artifact.download"]) await see(page, words);
  await checkLooks(page, "report");
  await page.emulateMedia({ media: "print", colorScheme: "dark" });
  assert.equal(await page.evaluate(() => getComputedStyle(document.body).backgroundColor), "rgb(255, 255, 255)");
  fs.writeFileSync(`${WORK}/copied.json`, await page.locator("#manifest").textContent());
  assert.match(await trawlctl("capture", "verify", FILE, "--manifest", `${WORK}/copied.json`), /signature verified/);
});

test("a file needs no cluster, and a frozen or ended server is noticed", async (t) => {
  const { server, link } = await serve(FILE, "--kubeconfig", "/nonexistent");
  const page = await open(t, link);
  for (const words of ["Signature not checked.", "192.0.2.22:9000"]) await see(page, words);
  await checkLooks(page, "file");
  server.kill("SIGSTOP");
  await see(page, "this page is not current").finally(() => server.kill("SIGCONT"));
  await page.getByText("this page is not current").waitFor({ state: "detached" });
  server.kill("SIGINT");
  await see(page, "this page is not current");
});

test("Policies shows decisions, and a dry run says why not", async (t) => {
  const page = await open(t, link);
  await go(page, "Policies");
  await page.getByLabel("File of events").setInputFiles(EVENTS);
  await page.getByText("Spec and status of around-severe-alerts").click();
  await trawlctl("policy", "drill", "around-severe-alerts");
  await see(page, "last proved by a drill");
  assert.ok(await page.getByText("Per rule", { exact: true }).isVisible(), "an update closes no details");
  assert.equal(await page.getByRole("row", { name: /^Captured/ }).getByRole("cell").first().innerText(), "1");
  await checkLooks(page, "policies");
  await page.getByRole("button", { name: "Run" }).click();
  await see(section(page, "Would be captured"), /^host /);
  await see(section(page, "Would not be captured"), "not in severities");
  await checkLooks(page, "dry-run");
});

test("Now draws the path with live rates, and a new capture appears", async (t) => {
  const page = await open(t, link);
  const tap = page.locator(".tap", { hasText: "office-mirror" });
  for (const words of ["ether1 → ether24", "Suricata", /rates over \d+s/]) await see(tap, words);
  await see(tap.locator(".lane > .edge"), /^[1-9][\d.]* k?packets\/s/);
  await see(section(page, "Armed policies"), "last proved by a drill");
  await see(section(page, "Mirrors"), "Active");
  await page.evaluate(() => (window.isSameDocument = true));
  await trawlctl("capture", "create", "dns-check", "--tap", "office-mirror", "--filter", "udp port 53", "--duration", "10m");
  await see(section(page, "Captures in progress").getByRole("row", { name: /dns-check/ }), "Capturing");
  assert.ok(await page.evaluate(() => window.isSameDocument));
  await checkLooks(page, "now");
  await tap.getByRole("link", { name: "office-mirror" }).click();
  await see(page, "AnalyzersHealthy");
  await checkLooks(page, "tap");
});

test("the keyboard is enough, and updates keep focus and typed text", async (t) => {
  const page = await open(t, link);
  const tabTo = async (wanted) => {
    for (let step = 0; !(await wanted.evaluate((element) => element === document.activeElement)); step++) {
      assert.ok(step < 20, "not reached with Tab");
      await page.keyboard.press("Tab");
    }
  };
  await tabTo(page.getByRole("link", { name: "Captures", exact: true }));
  await page.keyboard.press("Enter");
  await see(page, "the newest first");
  await checkLooks(page, "captures");
  await tabTo(page.getByLabel("Search"));
  await page.keyboard.type("unusual ");
  await trawlctl("capture", "delete", "--yes", "dns-check");
  await page.getByRole("link", { name: "dns-check" }).waitFor({ state: "detached" });
  await page.keyboard.type("port\n");
  await page.waitForURL(/q=unusual\+port/);
  await see(page, /^1 of \d+ capture/);
  await tabTo(page.getByRole("link", { name: CAPTURE }));
  await trawlctl("capture", "create", "unusual-port", "--tap", "office-mirror", "--duration", "1s");
  await see(page, /^2 of \d+ captures/);
  assert.equal(await page.evaluate(() => document.activeElement.textContent), CAPTURE, "a new row above moves no focus");
  await page.getByRole("button", { name: "Pause updates" }).press("Enter");
  await see(page, "Paused");
});

test("Health has the checks of doctor", async (t) => {
  const page = await open(t, link);
  await go(page, "Health");
  const doctor = await trawlctl("doctor", "-o", "json", ...as("analyst").slice(0, 2)).catch((error) => error.stdout);
  await see(page, "you may download captures");
  const names = await page.getByRole("rowheader").allInnerTexts();
  assert.deepEqual(names.sort(), JSON.parse(doctor).checks.map((check) => check.name).sort());
  await checkLooks(page, "health");
});

test("a viewer is told what RBAC hides, and sees none of it", async (t) => {
  const page = await open(t, (await serve(...as("viewer"))).link);
  for (const words of ["office-mirror", "You may not see captures.", "You may not see mirrors.", "needs the role trawl-analyst", "the role port-mirror-viewer"]) await see(page, words);
  await checkLooks(page, "viewer");
  for (const [target, words] of [[".", "Armed"], ["captures", "You may not see captures."], [`capture?name=${CAPTURE}`, "You may not see this capture."]]) {
    await page.goto(new URL(target, page.url()).href);
    await see(page, words);
    assert.doesNotMatch(await page.content(), /192\.0\.2\.11|unusual port|ether24/);
  }
});

test("without scripts, everything but live updates works", async (t) => {
  const page = await openCapture(t, (await serve(...as("analyst"))).link, { javaScriptEnabled: false });
  await page.getByRole("button", { name: "Read the packets" }).click();
  for (let tries = 0; tries < 100 && (await page.getByText("Reading the file").count()); tries++) await page.reload();
  for (const words of ["a trusted key signed the manifest", "Ledger records are not available."]) await see(page, words);
  assert.equal(fs.statSync(await save(page, "Download pcapng")).size, status.sizeBytes);
});

test("other sites in the same browser get neither page nor cookie", async (t) => {
  const cookies = [];
  const attacker = http.createServer((request, response) => response.end(`${cookies.push(request.headers.cookie ?? "")}`));
  await once(attacker.listen(0, "127.0.0.1"), "listening");
  t.after(() => attacker.close().closeAllConnections());
  const own = await open(t, link);
  const [page, directory] = [await own.context().newPage(), own.url()];
  for (const host of ["127.0.0.1", "attacker.example"]) {
    await page.goto(`http://${host}:${attacker.address().port}/`);
    await page.setContent(`<form method="post" action="${directory}download?name=${CAPTURE}"><button>Go</button></form>`);
    await page.getByRole("button").click();
    await see(page, "the request comes from another site");
  }
  assert.equal(cookies.join(""), "");
  // What a browser sends after DNS rebinding.
  assert.equal((await page.goto(link.replace("127.0.0.1", "attacker.example"))).status(), 403);
});

test("the accessibility checker finds a planted defect", async (t) => {
  const page = await open(t, link);
  await page.evaluate(() => document.querySelector("header").append(document.createElement("input")));
  assert.match((await violations(page)).join(), /input_label_exists/);
});
