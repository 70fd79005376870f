// The console. Its history is only in the memory of the page, because commands may have passwords.
import { h, redraw } from './dom.js';
import { ask, live, order } from './api.js';
import { askFor, button, choice, databaseField, failure, field, form } from './parts.js';
import { t, phrase } from './words.js';

const entriesMost = 100;
const optionsShown = 12;
const completedMost = 1000; // characters of a line that gets help

const state = { text: '', node: '', database: '0' };
let entries = [];
const history = [];
let recalled = 0;

async function send(line) {
  const entry = { line, end: new AbortController() };
  entries = [...entries.slice(1 - entriesMost), entry];
  try {
    entry.answers = await order('console', line, entry.end.signal);
  } catch (error) {
    if (!error.key?.startsWith('ask.')) { entry.error = entry.end.signal.aborted ? { key: 'console.stopped' } : error; return; }
    entries = entries.filter((e) => e !== entry);
    askFor(t('console.sure'), () => [h('p.data', h('bdi', line.text)), h('p.risk', phrase(error))], t('console.send'),
      () => { send({ ...line, confirmed: true }); }, true);
  }
}

function submit() {
  if (!state.text.trim()) return;
  send({ text: state.text, node: state.node, database: Number(state.database) });
  recalled = history.push(state.text);
  state.text = '';
}

let help = { text: '' }; // {text, answer, arrived}: the syntax and the options for a line

function helpNow() {
  if (help.text !== state.text) {
    const own = { text: state.text };
    const wanted = own.text.trim() && own.text.length <= completedMost;
    own.answer = wanted ? help.answer : null; // the earlier answer stays until the new one is there, so that nothing flickers
    own.arrived = wanted && ask('complete', { text: own.text }).then((answer) => { own.answer = answer; }, () => { own.answer = null; });
    help = own;
  }
  return help;
}

const lastWord = /\S*$/;
const replaceWord = (word) => { state.text = state.text.replace(lastWord, () => word); };

function pick(option) {
  replaceWord(`${option} `);
  document.querySelector('.prompt input').focus();
}

// complete extends the last word as far as all options agree. If there is nothing to add, Tab does what it does elsewhere.
async function complete() {
  const own = helpNow();
  await own.arrived;
  const options = own.answer?.options ?? [];
  if (own.text !== state.text) return;
  let common = options[0] ?? '';
  while (!options.every((option) => option.startsWith(common))) common = common.slice(0, -1);
  if (options.length === 1) pick(common);
  else if (common.length > state.text.match(lastWord)[0].length) replaceWord(common);
  else document.querySelector('.prompt select').focus();
  redraw();
}

function press(event) {
  if (event.isComposing) return;
  if (event.key === 'Tab' && !event.shiftKey && /\S$/.test(state.text)) {
    event.preventDefault();
    complete();
  }
  const step = { ArrowUp: -1, ArrowDown: 1 }[event.key];
  if (!step) return;
  event.preventDefault();
  recalled = Math.max(0, Math.min(history.length, recalled + step));
  state.text = history[recalled] ?? '';
}

function helpView() {
  const { syntax, summary, options = [] } = helpNow().answer ?? {};
  return h('div.help',
    h('div.buttons', options.slice(0, optionsShown).map((option) => button(option, () => pick(option), { class: 'data' })), options.length > optionsShown && '…'),
    syntax && h('p.data', syntax), summary && h('p.quiet', summary));
}

const toEnd = () => { const log = document.querySelector('.log'); log.scrollTop = log.scrollHeight; };

const waiting = (entry) => h('div.buttons', { mount: toEnd }, h('span.quiet', t('console.waits')), button(t('stop'), () => entry.end.abort(), { class: 'slight' }));

export const consoleView = () => [
  h('h2.unseen', t('view.console')),
  h('div.card.log', { role: 'log', tabindex: 0, 'aria-label': t('view.console') }, entries.length === 0 && h('p.quiet', t('console.help')),
    entries.map((entry) => h('div.entry', h('p.data.sent', '› ', h('bdi', entry.line.text)),
      !(entry.answers || entry.error) ? waiting(entry) : h('div', { key: entry, mount: toEnd }, failure(entry.error),
        entry.answers?.map((a) => h('div.answer', a.node && h('span.quiet.address', a.node), h('pre', { dir: 'ltr', class: a.failed && 'failed' }, a.text))))))),
  h('div.controls.prompt', form(submit,
    field(t('column.command'), state, 'text', { onkeydown: press, mount: (e) => e.focus() }),
    choice(t('console.to'), state, 'node', [['', t('console.all')], ...live.picture.nodes.map((n) => [n.address, `${n.address} ${n.role && t(`role.${n.role}`)}`])]),
    databaseField(state), h('button.main', t('console.send')))),
  helpView(),
];
