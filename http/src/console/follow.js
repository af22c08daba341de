// Records as they come: new ones of a topic, and those of a search that goes on. Everything of a record is set by textContent.

const ROWS_MAX = 200;
const FOUND_MAX = 50;
const ROWS_A_SECOND = 50;
const TURN_MS = 200;
const AGAIN_MS = 1000;
const REFUSAL_MS = 2000;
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

// The same signs as those of the server (signs.rs).
const UNSEEN = /[\p{Cc}\u061c\u200e\u200f\u2028-\u202e\u2066-\u2069\ufeff\ufff9-\ufffb]/u;

function sign(character) {
  const code = character.codePointAt(0);
  if (code < 0x20) return String.fromCodePoint(0x2400 + code);
  return code === 0x7f ? '\u2421' : `U+${code.toString(16).toUpperCase().padStart(4, '0')}`;
}

function glimpse(text, base64) {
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
    element('td', 'key', ...glimpse(record.key, record.key_base64)),
    element('td', 'value', ...glimpse(record.value, record.value_base64)),
    element('td', 'n muted', size(record)),
  );
}

/** Why records cannot be read, if the node says so. A browser does not tell why a WebSocket was refused. */
async function refusal(address) {
  try {
    const answer = await fetch(`${address}?from=last&limit=1`, { signal: AbortSignal.timeout(REFUSAL_MS) });
    return answer.ok ? null : await answer.json();
  } catch {
    return null;
  }
}

/** New records at the top of the table, not more than somebody can see. */
class Follower {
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
      if (this.note) this.note = ' The connection was interrupted: what came meanwhile is not shown.';
    };
    this.socket.onmessage = ({ data }) => {
      if (data.startsWith('{"problem"')) {
        this.problem = JSON.parse(data).problem;
        return;
      }
      // Deleted before they were read.
      if (data.startsWith('{"gap"')) return;
      this.seen += 1;
      this.waiting.push(data);
      // The newest ones count.
      if (this.waiting.length > ROWS_A_SECOND * TURN_MS / 1000) {
        this.waiting.shift();
        this.leftOut += 1;
      }
    };
    this.socket.onclose = async () => {
      if (!wasOpen) this.problem = await refusal(this.button.dataset.follow);
      if (!this.socket.onclose) return;
      if (this.problem && !this.problem.retryable) {
        this.note = ` It has ended: ${this.problem.detail}`;
        return;
      }
      this.note = ' The connection has ended and is made anew: what comes meanwhile is not shown.';
      this.again = setTimeout(() => this.connect(), AGAIN_MS);
    };
  }

  draw(state = 'Following') {
    const rows = this.waiting.map((record) => row(JSON.parse(record)));
    this.waiting = [];
    table.prepend(...rows.reverse());
    while (table.rows.length > ROWS_MAX) table.lastElementChild.remove();
    const leftOut = this.leftOut > 0 ? `, ${number(this.leftOut)} of them left out: they come too fast to be read` : '';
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

let stopped = null;

/** Asks for page after page of a search until enough is found, nothing is left, or somebody stops it. Then nothing is read any more. */
async function goOn(link) {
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
    // The link goes on from here.
    progress.append(stopped.signal.aborted ? ' Stopped.' : ' Interrupted: the node is busy or gives no answer.');
  }
  link.hidden = false;
  if (document.activeElement === stop) link.focus({ preventScroll: true });
  stop.remove();
}

const button = document.getElementById('follow');
let follower = null;
if (button && table) {
  button.hidden = false;
  button.addEventListener('click', () => {
    // The table is for one of both.
    stopped?.abort();
    document.querySelector('#found nav').hidden = true;
    if (follower) follower.stop();
    follower = follower ? null : new Follower(button);
  });
}
const more = document.getElementById('more');
if (more?.hasAttribute('data-goes-on')) goOn(more);
// A search that was stopped keeps what it has found.
more?.addEventListener('click', (event) => {
  if (!more.hasAttribute('data-goes-on')) return;
  event.preventDefault();
  goOn(more);
});
