// Keeps the page current: the server sends its content again whenever that changes.
const pause = document.getElementById("pause");
const connection = document.getElementById("connection");
const SILENT = "trawlctl ui does not answer, so this page is not current. If it has ended, start it again and open its new link.";
let source, watchdog, isPaused = false;

// A link, button or form is matched by what it does, so that the one with the focus never becomes another.
const identity = (node) => (node.attributes ? ["id", "href", "action", "formaction"].map((name) => node.getAttribute(name) ?? "").join(" ").trim() : "");

// Changes only what differs, so that focus, selection, typed text and open details stay.
function patch(old, fresh) {
  if (old.nodeName !== fresh.nodeName) return old.replaceWith(fresh);
  if (old.isEqualNode(fresh)) return;
  if (!old.attributes) return void (old.nodeValue = fresh.nodeValue);
  for (const { name } of [...old.attributes]) if (name !== "open" && !fresh.hasAttribute(name)) old.removeAttribute(name);
  for (const { name, value } of fresh.attributes) if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  const children = [...old.childNodes];
  const unpaired = new Map(children.map((child) => [identity(child), []]));
  children.forEach((child) => unpaired.get(identity(child)).push(child));
  const pairs = [...fresh.childNodes].map((child) => [unpaired.get(identity(child))?.shift(), child]);
  children.filter((child) => !pairs.some(([kept]) => kept === child)).forEach((child) => child.remove());
  pairs.forEach(([kept, child], index) => {
    if (old.childNodes[index] !== (kept ?? child)) old.insertBefore(kept ?? child, old.childNodes[index] ?? null);
    if (kept) patch(kept, child);
  });
}

function showStatus(problem) {
  if (connection.textContent !== problem) connection.textContent = problem;
}

// The server sends something at least every five seconds.
function watchSilence() {
  clearTimeout(watchdog);
  watchdog = setTimeout(() => showStatus(SILENT), 12_000);
}

function heard() {
  showStatus("");
  watchSilence();
}

// A hidden tab gives up its connection: browsers allow six to one server.
function connect() {
  source?.close();
  clearTimeout(watchdog);
  if (isPaused || document.hidden) return showStatus("Paused: this page is not current.");
  source = new EventSource(location.href);
  source.onmessage = ({ data }) => {
    patch(document.querySelector("main"), new DOMParser().parseFromString(data, "text/html").querySelector("main"));
    heard();
  };
  source.addEventListener("ping", heard);
  source.onerror = () => showStatus(SILENT);
  watchSilence();
}

pause.hidden = false;
pause.onclick = () => {
  isPaused = !isPaused;
  pause.textContent = isPaused ? "Resume updates" : "Pause updates";
  connect();
};
// A browser may end the connection when a download begins.
document.addEventListener("submit", () => setTimeout(connect, 1000));
document.addEventListener("visibilitychange", connect);
connect();
