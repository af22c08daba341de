// Live updates: the page is fetched every two seconds, and each element with data-live is patched with the differences.
// Elements are updated in place, which preserves scroll positions and open details. Hidden tabs do not poll.

const PAUSE_MS = 2000;
const TIMEOUT_MS = 10000;
/** A table with more columns does not fit a phone. */
const NARROW_COLUMNS_MAX = 3;
const stale = document.getElementById('stale');
const paused = document.getElementById('paused');
let shownAt = new Date();

const utc = (date) => date.toISOString().replace('T', ' ').replace('Z', ' UTC');

/** Regions with the focus or a selection are not updated, so that the target of a key press does not change. */
function isInUse(region) {
  const focus = document.activeElement;
  const selection = getSelection();
  return (focus.matches('a, button, input, select, textarea') && region.contains(focus))
    || (!selection.isCollapsed && selection.containsNode(region, true));
}

function update(old, fresh) {
  if (old.nodeType !== fresh.nodeType || old.nodeName !== fresh.nodeName) {
    old.replaceWith(fresh);
    return;
  }
  if (old.nodeType !== Node.ELEMENT_NODE) {
    if (old.nodeValue !== fresh.nodeValue) old.nodeValue = fresh.nodeValue;
    return;
  }
  for (const { name, value } of fresh.attributes) {
    if (old.getAttribute(name) !== value) old.setAttribute(name, value);
  }
  for (const { name } of [...old.attributes]) {
    const isOfReader = (name === 'open' && old.nodeName === 'DETAILS') || (name === 'title' && old.nodeName === 'TIME');
    if (!fresh.hasAttribute(name) && !isOfReader) old.removeAttribute(name);
  }
  if (old.nodeName === 'TBODY') updateRows(old, fresh);
  else updateChildren(old, fresh);
}

function updateChildren(old, fresh) {
  const [was, is] = [[...old.childNodes], [...fresh.childNodes]];
  is.forEach((node, at) => (at < was.length ? update(was[at], node) : old.append(node)));
  was.slice(is.length).forEach((node) => node.remove());
}

/** Matches rows by ID. Rows are not reordered under the pointer, so that a click cannot hit the wrong row. */
function updateRows(old, fresh) {
  const known = new Map([...old.rows].filter((row) => row.id).map((row) => [row.id, row]));
  if (known.size === 0) return updateChildren(old, fresh);
  const rows = [...fresh.rows].map((row) => {
    const was = known.get(row.id);
    if (!was) return row;
    known.delete(row.id);
    update(was, row);
    return was;
  });
  if (old.matches(':hover') && matchMedia('(hover: hover)').matches) old.append(...rows.filter((row) => !row.isConnected));
  else if (known.size > 0 || rows.some((row, at) => old.rows[at] !== row)) old.replaceChildren(...rows);
  return undefined;
}

/** Adds the user's local time as a tooltip. */
function localize() {
  for (const time of document.querySelectorAll('time[datetime]')) {
    time.title = new Date(time.dateTime).toLocaleString(undefined, { dateStyle: 'full', timeStyle: 'long' });
  }
}

/** Gives each cell the name of its column, so that the style sheet can stack the cells of a row on a narrow screen. */
function labelCells(page) {
  for (const table of page.querySelectorAll('table:not(.records)')) {
    const names = [...table.querySelectorAll('thead th')].map((cell) => cell.textContent);
    if (names.length <= NARROW_COLUMNS_MAX) continue;
    table.classList.add('stacked');
    for (const cell of table.querySelectorAll('tbody tr > *')) cell.dataset.label = names[cell.cellIndex] ?? '';
  }
}

async function refresh() {
  const answer = await fetch(location.href, { headers: { accept: 'text/html' }, signal: AbortSignal.timeout(TIMEOUT_MS) });
  if (answer.redirected || answer.status === 401) return location.reload();
  if (!answer.ok) throw new Error(answer.statusText, { cause: answer.status });
  const fresh = new DOMParser().parseFromString(await answer.text(), 'text/html');
  labelCells(fresh);
  paused.hidden = true;
  for (const region of document.querySelectorAll('[data-live]')) {
    const next = fresh.getElementById(region.id);
    if (isInUse(region)) paused.hidden = false;
    else if (next) update(region, next);
  }
  return localize();
}

async function run() {
  for (;;) {
    await new Promise((resolve) => { setTimeout(resolve, PAUSE_MS); });
    if (document.hidden) await new Promise((resolve) => { document.addEventListener('visibilitychange', resolve, { once: true }); });
    try {
      await refresh();
      shownAt = new Date();
      stale.hidden = true;
    } catch ({ cause }) {
      // The resource was deleted, or the user has lost access to it.
      const why = cause < 500 ? `The node rejected the request for this page (${cause}).` : 'The node is not responding.';
      stale.textContent = `${why} Last updated at ${utc(shownAt)}.`;
      stale.hidden = false;
    }
  }
}

labelCells(document);
localize();
if (document.querySelector('[data-live]')) run();
