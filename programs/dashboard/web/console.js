// The console. Its history is only in the memory of the page, because commands may have passwords.
import { h } from './dom.js';
import { ask, live } from './api.js';
import { askFor, choice, databaseField, failure, field, form } from './parts.js';
import { t, phrase } from './words.js';

const entriesMost = 100;

const state = { text: '', node: '', database: '0' };
let entries = [];
const history = [];
let recalled = 0;

async function send(line) {
  const entry = { line };
  entries = [...entries.slice(1 - entriesMost), entry];
  try {
    entry.answers = await ask('console', line);
  } catch (error) {
    if (error.key !== 'ask.grave') { entry.error = error; return; }
    entries = entries.filter((e) => e !== entry);
    askFor(t('console.sure'), () => h('p.risk', phrase(error)), t('console.send'), () => { send({ ...line, confirmed: true }); }, true);
  }
}

function submit() {
  if (!state.text.trim()) return;
  send({ text: state.text, node: state.node, database: Number(state.database) });
  recalled = history.push(state.text);
  state.text = '';
}

function recall(event) {
  const step = { ArrowUp: -1, ArrowDown: 1 }[event.key];
  if (!step || event.isComposing) return;
  event.preventDefault();
  recalled = Math.max(0, Math.min(history.length, recalled + step));
  state.text = history[recalled] ?? '';
}

const toEnd = () => { const log = document.querySelector('.log'); log.scrollTop = log.scrollHeight; };

export const consoleView = () => [
  h('h2.unseen', t('view.console')),
  h('div.card.log', { role: 'log', tabindex: 0, 'aria-label': t('view.console') }, entries.length === 0 && h('p.quiet', t('console.help')),
    entries.map((entry) => h('div.entry', h('p.data.sent', '› ', h('bdi', entry.line.text)),
      (entry.answers || entry.error) && h('div', { key: entry, mount: toEnd }, failure(entry.error),
        entry.answers?.map((a) => h('div.answer', h('span.quiet.address', a.node), h('pre', { dir: 'ltr', class: a.failed && 'failed' }, a.text))))))),
  h('div.controls.prompt', form(submit,
    field(t('column.command'), state, 'text', { onkeydown: recall, mount: (e) => e.focus() }),
    choice(t('console.to'), state, 'node', [['', t('console.all')], ...live.picture.nodes.map((n) => [n.address, `${n.address} ${n.role && t(`role.${n.role}`)}`])]),
    databaseField(state), h('button.main', t('console.send')))),
];
