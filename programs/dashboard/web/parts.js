// Small parts that several views use: fields of forms, links, and the dialog.
import { h } from './dom.js';
import { live } from './api.js';
import { t, phrase } from './words.js';

export const button = (label, onclick, more = {}) => h('button', { type: 'button', onclick, ...more }, label);

// reveal scrolls a long dialog to an element.
export const reveal = (e) => e.closest('dialog') && e.scrollIntoView({ block: 'nearest' });

// failure shows a phrase, or an exception of the page's own scripts.
export const failure = (error) => error && h('p.failure', { role: 'alert', mount: reveal }, error.key ? phrase(error) : String(error));

export const nodeLink = (address) => h('a.address', { href: `#node/${encodeURIComponent(address)}` }, live.byAddress?.get(address)?.announced ?? address);

// bound returns the attributes that tie a control to state[name].
export const bound = (state, name) => ({ name, value: String(state[name] ?? ''), oninput: (e) => { state[name] = e.target.value; } });

const verbatim = { autocomplete: 'off', autocapitalize: 'off', spellcheck: 'false', dir: 'ltr' };

export const field = (label, state, name, more = {}) => h('label', h('span', label), h('input', { ...verbatim, ...bound(state, name), ...more }));

export const area = (label, state, name, more = {}) => h('label', h('span', label), h('textarea', { ...verbatim, rows: 8, ...bound(state, name), ...more }));

// choice takes its options as [value, label]. The first is the default. An option that was chosen stays so even if it is no longer offered:
// another one in its place would send a request to a node that nobody has chosen.
export function choice(label, state, name, offered, more = {}) {
  state[name] ??= offered[0]?.[0];
  const isOffered = state[name] === undefined || offered.some(([value]) => value === state[name]);
  const options = isOffered ? offered : [...offered, [state[name], t('form.gone', state[name])]];
  return h('label', h('span', label), h('select', { ...bound(state, name), ...more }, options.map(([value, text]) => h('option', { value }, text))));
}

export const check = (label, checked, set, name) =>
  h('label.check', h('input', { type: 'checkbox', name, checked, onchange: (e) => set(e.target.checked) }), h('span', label));

export const form = (submit, ...children) => h('form', { onsubmit: (e) => { e.preventDefault(); submit(); } }, children);

// switches shows a few options side by side, as [value, label].
export const switches = (label, current, options, choose) => h('div.switches', { role: 'group', 'aria-label': label },
  options.map(([value, text]) => button(text, () => choose(value), { 'aria-pressed': String(value === current) })));

export function databaseField(state, more) {
  const counts = {};
  for (const n of live.picture.nodes) for (const db in n.role === 'master' ? n.databases : {}) counts[db] = (counts[db] ?? 0) + n.databases[db];
  return [field(t('database'), state, 'database', { type: 'number', min: 0, list: 'databases', class: 'narrow', ...more }),
    h('datalist', { id: 'databases' }, Object.entries(counts).map(([db, count]) => h('option', { value: db, label: t('count.keys', count) })))];
}

// The page has one dialog at a time. The browser keeps the focus inside of it, and gives it back afterwards.
let shown = null;

export function openDialog(title, view) {
  shown = { title, view };
  return shown;
}

export const isShown = (own) => shown === own;

export function closeDialog() {
  document.querySelector('dialog')?.close();
  shown = null;
}

// A request goes on when its dialog is closed. Its error then stays on the page until it is dismissed.
let missed = [];

export function reportIfClosed(own, error, id = own) {
  if (error && shown !== own) missed = [...missed.filter((m) => m.id !== id), { id, title: own.title, error }];
}

export const missedErrors = () => missed.map((m) => h('div.job', { key: m }, h('h2', m.title), failure(m.error),
  button(t('close'), () => { missed = missed.filter((other) => other !== m); })));

export function dialog() {
  const own = shown;
  return own && h('dialog', { key: own, 'aria-labelledby': 'dialog-title', mount: (e) => e.showModal(), onclose: () => { if (shown === own) shown = null; } },
    h('h2', { id: 'dialog-title' }, own.title), own.view());
}

// The first click of a double click may put a dialog, or a plan, under the pointer. The second one must not confirm that unread.
const doubleClick = { ms: 700, px: 12 };
let lastClick = null;

addEventListener('click', (e) => {
  if (!e.detail) return; // the keyboard
  if (e.target === lastClick?.passedTo) { // a label passes its click on to its checkbox
    lastClick.passedTo = null;
    return;
  }
  const pressed = e.target.closest('dialog .buttons button, dialog label.check');
  const again = lastClick && e.timeStamp - lastClick.at < doubleClick.ms && Math.hypot(e.clientX - lastClick.x, e.clientY - lastClick.y) < doubleClick.px;
  if (again && pressed) {
    e.preventDefault();
    e.stopPropagation();
    // A checkbox changes nothing by itself, so clicks that go on may reach it. They never reach a button.
    if (!pressed.control) lastClick = { at: e.timeStamp, x: e.clientX, y: e.clientY };
    return;
  }
  lastClick = { at: e.timeStamp, x: e.clientX, y: e.clientY, passedTo: pressed?.control !== e.target ? pressed?.control : null };
}, { capture: true });

// askFor opens a dialog with a form. It stays open, and says why, if submit throws a phrase. A request whose result is unknown
// cannot be sent again.
export function askFor(title, fields, verb, submit, grave = false) {
  let error = null;
  let busy = false;
  const mayHaveRun = () => ['error.uncertain', 'error.unanswered'].includes(error?.key);
  const send = async () => {
    if (busy || mayHaveRun()) return;
    [busy, error] = [true, null];
    try { await submit(); } catch (e) { error = e; }
    if (!error && shown === own) closeDialog(); // another dialog may have been opened meanwhile
    reportIfClosed(own, error);
    busy = false;
  };
  const own = openDialog(title, () => form(send, fields(), failure(error),
    h('div.buttons', button(t(busy || mayHaveRun() ? 'close' : 'cancel'), closeDialog),
      h('button', { class: grave ? 'grave' : 'main', 'aria-busy': String(busy), disabled: mayHaveRun() }, verb))));
  return own;
}
