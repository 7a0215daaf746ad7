// Adds live updates, local times, copy buttons and the key "/" to a page that works without them.

/** The pause between two updates, in milliseconds. */
const interval = 2000;
/** The time after which an update has failed, in milliseconds. kcoord answers sooner, even without its broker. */
const timeout = 12000;

/** @param {string} id */
const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

const main = byId("main");
const pauseButton = byId("pause");
let isPaused = false;
let isLoading = false;
let timer = 0;

/**
 * Returns what identifies a node among its siblings. Nodes with equal keys are matched in their order. A command and a
 * link are their own keys, so that neither changes under the focus.
 * @param {Node} node
 * @returns {string}
 */
function keyOf(node) {
  if (!(node instanceof Element)) return node.nodeName;
  if (node.matches(".command")) return `command ${node.firstElementChild?.textContent}`;
  return `${node.nodeName} ${node.getAttribute("data-key") ?? node.getAttribute("href") ?? node.id}`;
}

/**
 * Makes a node equal to a fresh one. It keeps the nodes that remain, and with them the focus, the scroll positions and
 * the typed text.
 * @param {Node} node
 * @param {Node} fresh
 */
function morph(node, fresh) {
  if (node.isEqualNode(fresh)) return;
  if (!(node instanceof Element && fresh instanceof Element)) {
    node.nodeValue = fresh.nodeValue;
    return;
  }
  if (node.matches(".copy")) return; // it may say "Copied"
  for (const name of node.getAttributeNames()) {
    if (!fresh.hasAttribute(name) && name !== "open") node.removeAttribute(name);
  }
  for (const { name, value } of fresh.attributes) {
    if (node.getAttribute(name) !== value) node.setAttribute(name, value);
  }
  morphChildren(node, fresh);
}

/**
 * @param {Element} parent
 * @param {Element} fresh
 */
function morphChildren(parent, fresh) {
  /** @type {Map<string, ChildNode[]>} */
  const unused = new Map();
  for (const child of parent.childNodes) {
    const siblings = unused.get(keyOf(child)) ?? [];
    siblings.push(child);
    unused.set(keyOf(child), siblings);
  }
  const children = [...fresh.childNodes].map((wanted) => {
    const child = unused.get(keyOf(wanted))?.shift();
    if (child) morph(child, wanted);
    return child ?? wanted;
  });
  for (const child of [...unused.values()].flat()) child.remove();
  // An element that moves loses its focus and its scroll position, so the text between elements moves instead.
  let next = parent.firstChild;
  for (const child of children) {
    while (child instanceof Element && next && !(next instanceof Element)) next = next.nextSibling;
    if (child === next) next = next.nextSibling;
    else parent.insertBefore(child, next);
  }
}

/**
 * Fetches this view. Unlike DOMParser, XMLHttpRequest parses HTML under a policy that requires trusted types.
 * @returns {Promise<HTMLElement>} its main element
 */
function load() {
  return new Promise((resolve, reject) => {
    const request = new XMLHttpRequest();
    request.open("GET", location.pathname + location.search);
    request.setRequestHeader("Kcoord-Update", "true");
    request.responseType = "document";
    request.timeout = timeout;
    request.onloadend = () => {
      const fresh = request.responseXML?.getElementById("main");
      if (fresh) resolve(fresh);
      else reject(request.status ? `kcoord answers with status ${request.status}` : "kcoord does not answer");
    };
    request.send();
  });
}

/**
 * @param {string} text
 * @param {"good" | "plain" | "bad"} tone
 */
function showStatus(text, tone) {
  const status = byId("status");
  if (status.textContent !== text) status.textContent = text; // screen readers announce each change
  status.className = tone;
}

/** Reports whether an update would disturb the visitor, and shows the reason. */
function isHeld() {
  const selection = getSelection();
  const isSelecting = selection !== null && !selection.isCollapsed && selection.containsNode(main, true);
  if (isPaused || isSelecting) showStatus(isPaused ? "Paused" : "Paused: text is selected", "plain");
  return isPaused || isSelecting || document.hidden;
}

/**
 * Finds a command that has moved to another list, and opens the details around it.
 * @param {Element} command the element that was removed
 * @returns {Element | null} its new button
 */
function revealMoved(command) {
  const moved = [...main.querySelectorAll(".command")].find((other) => keyOf(other) === keyOf(command));
  if (!moved) return null;
  for (const details of main.querySelectorAll("details")) details.open ||= details.contains(moved);
  return moved.querySelector(".copy");
}

/** @param {HTMLElement} fresh */
function show(fresh) {
  let focused = document.activeElement;
  const command = focused?.closest(".command");
  morph(main, fresh);
  if (command && !command.isConnected) focused = revealMoved(command);
  if (focused instanceof HTMLElement && focused !== document.activeElement) focused.focus({ preventScroll: true });
  byId("stale").hidden = true;
  showStatus("Live", "good");
}

/** @param {unknown} reason */
function showStale(reason) {
  const text = `${reason}. This view is from ${byId("as-of").textContent}. The page keeps trying.`;
  const stale = byId("stale");
  if (stale.textContent !== text) stale.textContent = text;
  stale.hidden = false;
  showStatus("Out of date", "bad");
}

/** Updates the view, and schedules the next update. */
async function update() {
  if (isLoading) return;
  clearTimeout(timer);
  if (!isHeld()) {
    isLoading = true;
    try {
      const fresh = await load();
      if (!isHeld()) show(fresh);
    } catch (reason) {
      showStale(reason);
    }
    isLoading = false;
  }
  timer = setTimeout(update, interval);
}

/**
 * Copies the command beside a button. Without HTTPS or a loopback address, browsers only copy selected text.
 * @param {Element} button
 */
async function copy(button) {
  const command = /** @type {Element} */ (button.previousElementSibling);
  let isCopied = true;
  try {
    await navigator.clipboard.writeText(command.textContent ?? "");
  } catch {
    getSelection()?.selectAllChildren(command);
    isCopied = document.execCommand("copy");
    if (isCopied) getSelection()?.removeAllRanges();
  }
  button.textContent = isCopied ? "Copied" : "Selected";
  setTimeout(() => button.replaceChildren("Copy"), interval);
}

/**
 * Tells kcoord the browser's time zone, in which it then renders all times.
 * @returns {boolean} whether this view has another zone
 */
function announceZone() {
  const zone = new Intl.DateTimeFormat().resolvedOptions().timeZone;
  // biome-ignore lint/suspicious/noDocumentCookie: cookieStore needs HTTPS or a loopback address
  document.cookie = `kcoord-zone=${zone}; SameSite=Lax`;
  return byId("footer").dataset.zone !== zone;
}

document.addEventListener("click", ({ target }) => {
  if (target instanceof Element && target.matches(".copy")) copy(target);
});

document.addEventListener("keydown", (event) => {
  const search = document.getElementById("search");
  const isTyping = event.target instanceof HTMLInputElement;
  if (event.key !== "/" || event.ctrlKey || event.metaKey || isTyping) return;
  event.preventDefault();
  if (search) search.focus();
  else location.assign("./#search");
});

pauseButton.addEventListener("click", () => {
  isPaused = !isPaused;
  pauseButton.textContent = isPaused ? "Resume" : "Pause";
  update();
});

document.addEventListener("visibilitychange", update);
document.body.classList.add("scripted");
pauseButton.hidden = false;
showStatus("Live", "good");
timer = setTimeout(update, announceZone() || main.querySelector("[data-incomplete], #planning") ? 0 : interval);
