// The details of one node.
import { h } from './dom.js';
import { ask, live } from './api.js';
import { actionButton } from './actions.js';
import { charts } from './charts.js';
import { ofProxies, ofServers } from './figures.js';
import { roleOf, stateOf } from './overview.js';
import { button, failure, field, nodeLink, switches } from './parts.js';
import { t, whole, bytes, duration, clock } from './words.js';

const partsOf = { witness: ['info', 'clients', 'config'], sentinel: ['explain', 'info', 'clients'], proxy: ['backends', 'latency', 'hot', 'slow', 'clients', 'info'] };
const serverParts = ['info', 'memory', 'commands', 'slow', 'clients', 'config'];

const usec = (cell) => duration(Number(cell));
const seconds = (cell) => (Number(cell) ? duration(cell * 1e6) : '0');
const numbers = {
  'column.calls': whole, 'column.failed': whole, 'column.total': usec, 'column.mean': usec, 'column.p50': usec, 'column.p99': usec, 'column.p999': usec,
  'column.took': usec, 'column.age': seconds, 'column.idle': seconds, 'column.memory': bytes,
  'column.uncompressed': bytes, 'column.saved': bytes, 'column.compressed': whole,
  'column.connections': whole, 'column.rate': whole, 'column.requests': whole, 'column.recent': whole, 'column.latency': usec, 'column.id': String,
};

let shown = {};

function load(node, part) {
  const own = { node, part, filter: shown.part === part ? shown.filter : '' };
  shown = own;
  ask('details', { node, part }).then((tables) => { own.tables = tables ?? []; }, (error) => { own.error = error; });
}

// rowAction returns the button of a row of settings or of clients.
function rowAction(cells) {
  const { node, part } = shown;
  const [request, label] = part === 'config'
    ? [{ action: 'setting', node, name: cells[0], value: /^(""|•+)$/.test(cells[1]) ? '' : cells[1] }, t('edit')]
    : [{ action: 'kill', node, address: cells[0], client: cells.at(-1) }, t('kill')];
  return actionButton(request, { class: 'slight', 'aria-label': `${label}: ${request.name ?? request.client}` }, label, () => { if (shown.node === node) load(node, shown.part); });
}

const plain = (column, text) => (column === 'column.time' ? clock(text * 1000) : column === 'column.backend' && live.byAddress.has(text) ? nodeLink(text) : h('bdi', text));

function table({ title, columns, rows }) {
  const filter = shown.filter.toLowerCase();
  const matching = (rows ?? []).filter((cells) => cells.some((cell) => cell.toLowerCase().includes(filter)));
  const differs = columns.includes('column.others');
  const acts = shown.part === 'config' || shown.part === 'clients';
  const cell = (text, i) => h('td', { class: numbers[columns[i]] ? 'number' : !['column.says', 'column.doctor'].includes(columns[i]) && 'data', 'data-label': t(columns[i]) },
    text && (numbers[columns[i]]?.(text) ?? plain(columns[i], text)));
  return matching.length > 0 && h('div.card', { class: differs && 'differs' }, h('table.facts', { class: columns.length > 3 && 'records' },
    (title || differs) && h('caption', h('bdi', title || t('config.differs'))),
    h('thead', { class: title && 'unseen' }, h('tr', columns.map((c) => h('th', { scope: 'col', class: numbers[c] && 'number' }, t(c))), acts && h('td'))),
    h('tbody', matching.map((cells) => h('tr', cells.map(cell), acts && h('td.number', rowAction(cells)))))));
}

function actionsOf(n) {
  const p = live.picture;
  const group = p.groups.find((g) => g.master === n.address || g.replicas.includes(n.address));
  return [
    group?.replicas.length > 0 && roleOf(n) !== 'standby' && actionButton({ action: 'failover', group: group.name, to: n.role === 'replica' && !group.sentinels.length ? n.address : '' }),
    n.slotCount > 0 && [actionButton({ action: 'move', node: n.address }), actionButton({ action: 'drain', node: n.address })],
    group && actionButton({ action: 'save', node: n.address }),
    n.role !== 'witness' && actionButton({ action: 'remove', node: n.address }),
  ];
}

export function nodeView(address) {
  const n = live.byAddress.get(address);
  if (!n) return h('p', t('node.gone'), ' ', h('a', { href: '#' }, t('view.overview')));
  const parts = partsOf[n.role] ?? serverParts;
  if (shown.node !== address || !parts.includes(shown.part)) load(address, parts[0]);
  const tables = shown.tables?.map(table).filter(Boolean);
  return [
    h('div.heading.title', h('h2.address', address), n.role && h('span', t(`role.${roleOf(n)}`)), n.master && h('span', t('node.follows'), ' ', nodeLink(n.master)), stateOf(n),
      h('bdi.quiet', n.version), h('div.buttons', actionsOf(n))),
    !['sentinel', 'witness'].includes(n.role) && charts(n.role === 'proxy' ? ofProxies : ofServers, address, n.state === 'ok' ? n : null),
    h('section', { 'aria-label': t('details') },
      h('div.controls', switches(t('details'), shown.part, parts.map((part) => [part, t(`part.${part}`)]), (part) => load(address, part)),
        field(t('filter'), shown, 'filter', { type: 'search' }), button(t('reload'), () => load(address, shown.part))),
      failure(shown.error),
      h('div.tables', { class: shown.part, 'aria-busy': String(!tables && !shown.error) }, tables?.length === 0 ? h('p.quiet', t('nothing')) : tables)),
  ];
}

// leaveNode forgets the details, so that the next visit asks for new ones.
export function leaveNode() { shown = {}; }
