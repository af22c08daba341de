// Live tailing of a topic, incremental search, and expansion of values. Record contents are only ever inserted as text nodes.

const ROWS_MAX = 200;
const FOUND_MAX = 50;
const ROWS_A_SECOND = 50;
const TURN_MS = 200;
const AGAIN_MS = 1000;
const REFUSAL_MS = 2000;
const VALUE_MS = 10000;
const POLL_MS = 30000;
const SHOWN_SIGNS = 240;
const SHOWN_BYTES = 24;

const table = document.getElementById('records');
const progress = document.getElementById('progress');
const number = (of) => of.toLocaleString('en');

function element(name, className, ...parts) {
  const made = document.createElement(name);
  if (className) made.className = className;
  made.append(...parts);
  return made;
}

// The same characters as on the server (control_chars.rs).
const UNSEEN = /[\p{Cc}\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069\ufeff\ufff9-\ufffb]/u;

function sign(character) {
  const code = character.codePointAt(0);
  if (code < 0x20) return String.fromCodePoint(0x2400 + code);
  return code === 0x7f ? '\u2421' : `U+${code.toString(16).toUpperCase().padStart(4, '0')}`;
}

function preview(text, base64) {
  if (base64 !== undefined) {
    const bytes = atob(base64.slice(0, SHOWN_BYTES / 3 * 4));
    const hex = [...bytes].map((byte) => byte.charCodeAt(0).toString(16).padStart(2, '0')).join(' ');
    return [element('code', 'bytes', hex), base64.length > SHOWN_BYTES / 3 * 4 ? ' …' : ''];
  }
  if (text === null || text === undefined) return [element('span', 'muted', 'null')];
  const isCut = text.length > SHOWN_SIGNS;
  const parts = [...text.slice(0, SHOWN_SIGNS)].map((character) => (UNSEEN.test(character) ? element('span', 'sign', sign(character)) : character));
  return [element('bdi', '', ...parts), isCut ? ' …' : ''];
}

function size(record) {
  const bytes = record.value_base64 === undefined ? new Blob([record.value ?? '']).size : Math.floor(record.value_base64.replace(/=+$/, '').length * 3 / 4);
  if (bytes < 1024) return `${bytes} B`;
  return bytes < 1024 * 1024 ? `${(bytes / 1024).toFixed(1)} KiB` : `${(bytes / 1024 / 1024).toFixed(1)} MiB`;
}

/** Returns the preview of a value, which can be expanded if it is truncated or may be JSON, as in preview.rs. */
function expandable(record, address) {
  if (record.value === null && record.key !== null && 'compacted' in table.dataset) return [element('span', 'state off', 'tombstone')];
  const parts = preview(record.value, record.value_base64);
  if (!parts[1] && !/^\s*[[{]/.test(record.value ?? '')) return parts;
  const link = element('a', '', 'Show the value');
  link.href = address;
  link.dataset.value = '';
  return [element('details', 'expand', element('summary', '', ...parts), element('div', '', link))];
}

/** Shows the value from a record's page in place of the link. The node formats it, because JSON.parse would change it. */
async function expand(link) {
  const place = link.closest('.expand > div');
  try {
    const answer = await fetch(link.href, { signal: AbortSignal.timeout(VALUE_MS) });
    const page = new DOMParser().parseFromString(await answer.text(), 'text/html');
    const parts = page.querySelectorAll('pre.value, pre.value + .note, main .problem');
    if (parts.length === 0) throw new Error(answer.statusText);
    const hasFocus = document.activeElement === link;
    place.replaceChildren(...parts);
    if (hasFocus) parts[0].focus();
  } catch {
    link.textContent = 'The value could not be loaded. Try again';
  }
}

function row(record) {
  const place = `${record.partition}@${record.offset}`;
  const link = element('a', '', place);
  link.href = `${location.pathname}/records/${record.partition}/${record.offset}`;
  const name = element('th', '', link);
  name.scope = 'row';
  const at = new Date(record.timestamp_ms);
  const time = element('time', '', Number.isNaN(at.valueOf()) ? `${record.timestamp_ms} ms` : at.toISOString().replace('T', ' ').replace('Z', ' UTC'));
  return element(
    'tr', '', name,
    element('td', 'when', time),
    element('td', 'key', ...preview(record.key, record.key_base64)),
    element('td', 'value', ...expandable(record, link.href)),
    element('td', 'n muted', size(record)),
  );
}

/** Fetches the reason why records cannot be read. Browsers do not expose why a WebSocket was rejected. */
async function refusal(address) {
  try {
    const answer = await fetch(`${address}?from=last&limit=1`, { signal: AbortSignal.timeout(REFUSAL_MS) });
    return answer.ok ? null : await answer.json();
  } catch {
    return null;
  }
}

/** Prepends new records to the table, at a readable rate. */
class Subscriber {
  constructor(button) {
    [this.button, this.words] = [button, button.textContent];
    [this.seen, this.leftOut, this.waiting, this.note] = [0, 0, [], ''];
    button.textContent = 'Stop following';
    table.replaceChildren();
    this.timer = setInterval(() => this.draw(), TURN_MS);
    this.connect();
  }

  connect() {
    this.problem = null;
    const address = new URL(this.button.dataset.follow, location.href);
    address.protocol = address.protocol === 'https:' ? 'wss:' : 'ws:';
    address.search = '?follow&from=last';
    this.socket = new WebSocket(address);
    let wasOpen = false;
    this.socket.onopen = () => {
      wasOpen = true;
      if (this.note) this.note = ' The connection was interrupted. Records written in the meantime are not shown.';
    };
    this.socket.onmessage = ({ data }) => {
      if (data.startsWith('{"problem"')) {
        this.problem = JSON.parse(data).problem;
        return;
      }
      if (data.startsWith('{"gap"')) {
        // Without a cause, the records were deleted before they were read.
        const { unreadable } = JSON.parse(data).gap;
        if (unreadable) this.note = ` Skipped unreadable ${unreadable}.`;
        return;
      }
      this.seen += 1;
      this.waiting.push(data);
      // Keep the newest records.
      if (this.waiting.length > ROWS_A_SECOND * TURN_MS / 1000) {
        this.waiting.shift();
        this.leftOut += 1;
      }
    };
    this.socket.onclose = async () => {
      if (!wasOpen) this.problem = await refusal(this.button.dataset.follow);
      if (!this.socket.onclose) return;
      if (this.problem && !this.problem.retryable) {
        this.note = ` The subscription ended: ${this.problem.detail}`;
        return;
      }
      this.note = ' Connection lost, reconnecting. Records written in the meantime are not shown.';
      this.again = setTimeout(() => this.connect(), AGAIN_MS);
    };
  }

  draw(state = 'Following') {
    const rows = this.waiting.map((record) => row(JSON.parse(record)));
    this.waiting = [];
    table.prepend(...rows.reverse());
    while (table.rows.length > ROWS_MAX) table.lastElementChild.remove();
    const leftOut = this.leftOut > 0 ? `, ${number(this.leftOut)} of them skipped because they arrive too fast to display` : '';
    const said = `${state}: ${number(this.seen)} new ${this.seen === 1 ? 'record' : 'records'}${leftOut}.${this.note}`;
    if (progress.textContent !== said) progress.textContent = said;
  }

  stop() {
    clearInterval(this.timer);
    clearTimeout(this.again);
    this.socket.onclose = null;
    this.socket.close();
    this.note = '';
    this.draw('Stopped following');
    this.button.textContent = this.words;
  }
}

/** Prepends the new matches of a search to the table. The node filters them, one page at a time. */
class Poller {
  constructor(button, query) {
    this.button = button;
    this.words = button.textContent;
    this.seen = 0;
    this.stopped = new AbortController();
    button.textContent = 'Stop following';
    table.replaceChildren();
    this.poll(query);
  }

  async poll(query) {
    let note = ' Interrupted: the node is busy or not responding. Trying again.';
    let pause = AGAIN_MS;
    try {
      const answer = await fetch(`?${query}`, { signal: AbortSignal.any([this.stopped.signal, AbortSignal.timeout(POLL_MS)]) });
      const page = new DOMParser().parseFromString(await answer.text(), 'text/html');
      const problems = [...page.querySelectorAll('main .problem')].map((problem) => ` ${problem.textContent}`).join('');
      const found = page.getElementById('found');
      if (problems) note = problems;
      if (found) {
        const rows = [...page.getElementById('records').rows];
        const isBehind = 'isBehind' in found.dataset;
        query = found.dataset.followQuery;
        note = `${isBehind ? ' More records are waiting.' : ''}${page.getElementById('observed').textContent}${problems}`;
        if (isBehind && rows.length < FOUND_MAX && !problems) pause = 0;
        this.seen += rows.length;
        table.prepend(...rows.reverse());
        while (table.rows.length > ROWS_MAX) table.lastElementChild.remove();
      }
    } catch {
      if (this.stopped.signal.aborted) return;
    }
    this.say('Following', note);
    this.again = setTimeout(() => this.poll(query), pause);
  }

  say(state, note) {
    const said = `${state}: ${number(this.seen)} new ${this.seen === 1 ? 'match' : 'matches'}.${note}`;
    if (progress.textContent !== said) progress.textContent = said;
  }

  stop() {
    this.stopped.abort();
    clearTimeout(this.again);
    this.say('Stopped following', '');
    this.button.textContent = this.words;
  }
}

let stopped = null;

/** Fetches search pages until there are enough matches, the search is complete, or the user stops it. */
async function continueSearch(link) {
  stopped = new AbortController();
  const hasFocus = document.activeElement === link;
  const stop = element('button', 'quiet', 'Stop');
  stop.addEventListener('click', () => stopped.abort());
  link.hidden = true;
  // Above the table, so that it does not move away while records are found.
  progress.after(stop);
  if (hasFocus) stop.focus();
  try {
    for (let goes = true; goes;) {
      const answer = await fetch(link.href, { signal: stopped.signal });
      const page = new DOMParser().parseFromString(await answer.text(), 'text/html');
      const next = page.getElementById('more');
      if (!answer.ok || !page.getElementById('progress')) throw new Error(answer.statusText);
      table.append(...page.getElementById('records').rows);
      progress.replaceChildren(...page.getElementById('progress').childNodes);
      document.getElementById('found').before(...page.querySelectorAll('main .problem'));
      if (next) link.href = next.href;
      else link.remove();
      goes = next !== null && next.hasAttribute('data-goes-on') && table.rows.length < FOUND_MAX;
    }
    link.removeAttribute('data-goes-on');
  } catch {
    // The link resumes from here.
    progress.append(stopped.signal.aborted ? ' Stopped.' : ' Interrupted: the node is busy or not responding.');
  }
  link.hidden = false;
  if (document.activeElement === stop) link.focus({ preventScroll: true });
  stop.remove();
}

const button = document.getElementById('follow');
let subscriber = null;
if (button && table) {
  button.hidden = false;
  button.addEventListener('click', () => {
    // Search and tailing share the table.
    stopped?.abort();
    document.querySelector('#found nav').hidden = true;
    if (subscriber) subscriber.stop();
    const query = document.getElementById('found').dataset.followQuery;
    if (subscriber) subscriber = null;
    else subscriber = query ? new Poller(button, query) : new Subscriber(button);
  });
}
// The toggle event does not bubble.
table?.addEventListener('toggle', ({ target }) => {
  const link = target.querySelector('a[data-value]');
  if (target.open && link) expand(link);
}, true);
table?.addEventListener('click', (event) => {
  const link = event.target.closest('.expand > div a');
  if (!link || event.ctrlKey || event.metaKey || event.shiftKey) return;
  event.preventDefault();
  expand(link);
});
const more = document.getElementById('more');
if (more?.hasAttribute('data-goes-on')) continueSearch(more);
// A search that was stopped keeps what it has found.
more?.addEventListener('click', (event) => {
  if (!more.hasAttribute('data-goes-on')) return;
  event.preventDefault();
  continueSearch(more);
});
