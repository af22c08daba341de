// Confirmation dialogs for irreversible actions, and copy buttons. Without this script, a confirmation is a separate
// page and text is selected manually.

const CONFIRMED_MS = 2000;

/** Shows a confirmation form in a dialog. It is submitted exactly as from its own page. */
async function ask(link) {
  try {
    const answer = await fetch(link.href);
    const page = new DOMParser().parseFromString(await answer.text(), 'text/html');
    const [title, form] = [page.querySelector('h1'), page.querySelector('form.confirm')];
    if (!answer.ok || !form) throw new Error(answer.statusText);
    const dialog = document.createElement('dialog');
    title.id = 'dialog-title';
    dialog.setAttribute('aria-labelledby', title.id);
    dialog.append(title, form);
    dialog.addEventListener('close', () => dialog.remove());
    dialog.addEventListener('click', (event) => {
      if (!event.target.closest('.actions a')) return;
      event.preventDefault();
      dialog.close();
    });
    document.body.append(dialog);
    dialog.showModal();
  } catch {
    location.assign(link.href);
  }
}

/** Copies text to the clipboard. The Clipboard API is available only over HTTPS and on localhost. */
async function write(text) {
  try {
    await navigator.clipboard.writeText(text);
    return;
  } catch {
    // The API is unavailable or not permitted.
  }
  const area = document.createElement('textarea');
  area.value = text;
  document.body.append(area);
  area.select();
  const isCopied = document.execCommand('copy');
  area.remove();
  if (!isCopied) throw new Error('the browser does not allow it');
}

/** Copies the text of an element (`#id`), or the response from a URL: the raw value, not its rendering. */
async function copy(button) {
  const { copy: source } = button.dataset;
  const words = button.textContent;
  try {
    if (source.startsWith('#')) {
      await write(document.querySelector(source).textContent);
    } else {
      const answer = await fetch(source);
      if (!answer.ok) throw new Error(answer.statusText);
      await write(await answer.text());
    }
    button.textContent = 'Copied';
  } catch {
    button.textContent = 'Copy failed';
  }
  setTimeout(() => { button.textContent = words; }, CONFIRMED_MS);
}

document.addEventListener('click', (event) => {
  const isPlain = event.button === 0 && !event.ctrlKey && !event.metaKey && !event.shiftKey && !event.altKey;
  const link = event.target.closest('a[data-dialog]');
  const button = event.target.closest('button[data-copy]');
  if (link && isPlain) {
    event.preventDefault();
    ask(link);
  } else if (button) {
    copy(button);
  }
});

// Prevent double submission.
let sent = new WeakSet();
document.addEventListener('submit', (event) => {
  if (event.target.method !== 'post') return;
  if (sent.has(event.target)) event.preventDefault();
  sent.add(event.target);
});
addEventListener('pageshow', () => { sent = new WeakSet(); });

for (const button of document.querySelectorAll('button[data-copy]')) button.hidden = false;
