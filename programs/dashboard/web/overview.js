// The first view: what is wrong, who is the master of what, the figures, and what has happened.
import { h } from './dom.js';
import { live } from './api.js';
import { actionButton, showJob } from './actions.js';
import { charts } from './charts.js';
import { ofServers } from './figures.js';
import { button, missedErrors, nodeLink } from './parts.js';
import { t, phrase, whole, short, bytes, duration, clock } from './words.js';

const slotCount = 16384;
const signs = { bad: '✕', warn: '!', good: '✓', note: '·' };
const sign = (level) => h('span.sign', { class: level, role: 'img', 'aria-label': t(`level.${level}`) }, signs[level]);

// verdict returns the level and the sentence of the page's first line.
export function verdict() {
  const p = live.picture;
  if (live.lost) return ['bad', p ? { key: 'verdict.lost', args: [clock(p.at)] } : { key: 'error.network' }];
  if (!p?.ready) return ['note', { key: 'verdict.looking' }];
  if (p.problems.length) return [p.problems[0].level, p.problems[0].says];
  return p.changing ? ['note', { key: 'verdict.changing' }] : ['good', { key: 'verdict.well' }];
}

// A setting that mends a problem is computed from the value on the problem's node, so it suits only the nodes that have that value.
const requestOf = (problem, fix) => (fix.action === 'setting' ? { like: problem.node, ...fix } : fix);

const advice = (problem) => [
  h('p', phrase(problem.says, '.do')),
  problem.commands && h('pre.commands', { dir: 'ltr' }, problem.commands.join('\n')),
  problem.reason && h('p.reason', h('bdi', problem.reason)),
  h('div.buttons', (problem.fixes ?? []).map((fix, i) => actionButton(requestOf(problem, fix), { class: i === 0 && !fix.abandon && fix.action !== 'remove' && 'main' })),
    problem.node && h('a', { href: `#node/${encodeURIComponent(problem.node)}` }, t('details'))),
  problem.consequences?.length > 0 && h('details.consequences', h('summary', t('problems.consequences', problem.consequences.length)),
    problem.consequences.map((c) => h('p', phrase(c.says)))),
];

// causes returns the problems that no other explains, each with its consequences.
function causes(problems) {
  const found = [];
  for (const problem of problems) {
    if (problem.consequence) found.at(-1).consequences.push(problem);
    else found.push({ ...problem, consequences: [] });
  }
  return found;
}

export const roleOf = (n) => (n.siteRole === 'standby' ? 'standby' : n.role);

function summary(p) {
  const counts = ['master', 'replica', 'standby', 'sentinel', 'proxy'].map((role) => [role, p.nodes.filter((n) => roleOf(n) === role).length]);
  const parts = counts.filter(([, count]) => count).map(([role, count]) => (count === 1 ? t(`one.${role}`) : t(`count.${role}`, count)));
  return [p.cluster && t('cluster'), ...parts, ...new Set(p.nodes.map((n) => n.version))].filter(Boolean).join(' · ');
}

const problemsShown = 4;
let allProblems = false;
const notesShown = 2;
let allNotes = false;

const noteList = (notes) => h('ul',
  notes.slice(0, allNotes ? Infinity : notesShown).map((note) =>
    h('li', { key: note.says.key + note.says.args }, sign(note.level), h('div', h('h2', phrase(note.says)), advice(note)))),
  !allNotes && notes.length > notesShown && h('li', button(t('notes.more', notes.length - notesShown), () => { allNotes = true; })));

// status is the top of every view. Only the first view has the advice, and the other problems.
export function status(full) {
  const [level, says] = verdict();
  const p = live.picture;
  const [first, ...others] = live.lost ? [] : causes(p?.problems ?? []);
  return h('section.status', { class: `${level} ${full ? 'full' : ''}`, 'aria-label': t('status') },
    h('div.first', sign(level), h('div',
      h('h1', { 'aria-live': 'polite', 'aria-atomic': 'true' }, phrase(says)),
      full && (first ? advice(first) : p?.ready && !live.lost && h('p.quiet', summary(p)))),
    !full && first && h('a', { href: '#' }, t('advice'))),
    full && others.length > 0 && h('ul', others.slice(0, allProblems ? Infinity : problemsShown).map((problem) =>
      h('li', { key: problem.says.key + (problem.node ?? problem.says.args?.[0]) }, sign(problem.level), h('div', h('h2', phrase(problem.says)), advice(problem)))),
    !allProblems && others.length > problemsShown && h('li', button(t('problems.more', others.length - problemsShown), () => { allProblems = true; }))),
    full && !live.lost && p?.notes && noteList(p.notes),
    p?.job && h('p.job', t('job.runs', t(`action.${p.job.action}`), p.job.user), button(t('job.show'), showJob)),
    missedErrors());
}

const down = (n) => n.state === 'silent' || n.failed;

function slots(p) {
  const served = p.nodes.reduce((sum, n) => sum + (down(n) ? 0 : n.slotCount ?? 0), 0);
  return h('section', { 'aria-labelledby': 'slots' },
    h('div.heading', h('h2', { id: 'slots' }, t('slots')), h('span.quiet', t('slots.served', whole(served), whole(slotCount))),
      h('div.buttons', ['move', 'balance', 'repair'].map((action) => actionButton({ action })))),
    h('svg.slots', { viewBox: `0 0 ${slotCount} 1`, preserveAspectRatio: 'none', role: 'img', 'aria-label': t('slots.served', served, slotCount) },
      p.groups.map((g, i) => {
        const n = live.byAddress.get(g.master);
        return h('path', { class: down(n) ? 'lost' : `shade${i % 6}`, d: (n.slots ?? []).map(([a, b]) => `M${a} 0H${b + 1}V1H${a}Z`).join('') }, h('title', n.address));
      })),
    p.moves.map((m) => h('p.job', phrase({ key: 'slots.moving', args: [m.slots, m.from, m.to] }))));
}

const siteRow = (s) => h('tr', { key: s.name }, h('th', { scope: 'row' }, h('bdi', s.name)), h('td', t(`site.${s.role}`)),
  h('td', h('span.state', { class: s.reachable === s.nodes ? 'good' : s.reachable ? 'warn' : 'bad' }, t('site.reachable', s.reachable, s.nodes))),
  h('td', s.role === 'standby' && (s.lagMs === undefined ? t('site.lag.unknown') : t('site.lag', duration(s.lagMs * 1000)))),
  h('td', s.role === 'standby' && h('span.state', { class: s.promotable ? 'good' : 'warn' }, s.promotable ? t('site.promotable') : t('site.unpromotable')),
    (s.obstacles ?? []).map((says) => h('p.quiet', phrase(says)))));

const sites = (p) => h('section', { 'aria-labelledby': 'sites' },
  h('div.heading', h('h2', { id: 'sites' }, t('sites')), p.sites.length === 1 && h('span.quiet', t('site.alone'))),
  h('div.card', h('table', { 'aria-labelledby': 'sites' }, h('tbody', p.sites.map(siteRow)))));

export function stateOf(n) {
  if (n.state === 'ok' && ['fenced', 'promoting'].includes(n.siteRole)) return h('span.state.warn', t('state.suspended'));
  if (n.impaired && n.link !== 'sync') return h('span.state', { class: n.role === 'master' ? 'bad' : 'warn' }, t(`state.${n.impaired}`));
  const [level, words] = n.state === 'silent' ? ['bad', t('state.silent')]
    : n.failed ? ['bad', t('state.failed')]
      : n.state === 'refuses' ? ['warn', t('state.refuses')]
        : n.state === 'asked' ? ['note', t('state.asked')]
          : n.link === 'sync' ? ['warn', t('state.sync')]
            : n.link === 'down' ? ['warn', t('state.unlinked')]
              : n.behindMs >= 1000 ? [n.behindMs >= 10000 ? 'warn' : 'note', t('state.behind', duration(n.behindMs * 1000), bytes(n.behindBytes))]
                : n.link ? ['good', t('state.follows')] : ['good', t('state.ok')];
  const problem = level === 'good' && live.picture.problems.find((p) => p.node === n.address);
  return problem ? h('span.state', { class: problem.level }, t('state.problem')) : h('span.state', { class: level }, words);
}

function memory(n) {
  const part = n.memory / n.memoryMost;
  return [bytes(n.memory), n.memoryMost > 0 && h('span.meter', { class: part >= 0.9 && 'high', role: 'img', title: t('of', bytes(n.memoryMost)), 'aria-label': t('of', bytes(n.memoryMost)) },
    h('span', { style: { width: `${Math.min(100, 100 * part)}%` } }))];
}

const columns = [
  ['requests', (n) => short(n.requests)], ['cpu', (n) => `${n.cpu}%`], ['memory', memory], ['keys', (n) => short(n.keys)],
  ['clients', (n) => short(n.clients)], ['latency', (n) => (n.latency ? duration(n.latency) : '–')],
];

function row(n) {
  const has = (name) => n.state === 'ok' && (n.role === 'master' || n.role === 'replica' || n.site || (n.role === 'proxy' ? name !== 'keys' : name === 'clients'));
  return h('tr', { key: n.address, class: n.role }, h('th', { scope: 'row' }, nodeLink(n.address)),
    h('td.role', n.role && t(`role.${roleOf(n)}`), n.site && h('bdi.quiet', ` · ${n.site}`)),
    h('td.host', h('bdi', n.host), n.zone && h('bdi.quiet', ` · ${n.zone}`)), h('td.condition', stateOf(n)),
    columns.map(([name, show]) => h('td.number', { 'data-label': t(`figure.${name}`) }, has(name) && show(n))));
}

function groupRows(p, g, i) {
  const master = live.byAddress.get(g.master);
  const ranges = (master.slots ?? []).map(([a, b]) => (a === b ? a : `${a}–${b}`));
  const answering = g.sentinels.filter((address) => live.byAddress.get(address).state === 'ok').length;
  return h('tbody', { key: g.name },
    h('tr.group', h('th', { colspan: 4 + columns.length, scope: 'rowgroup' }, h('div',
      p.cluster && h('span.swatch', { class: down(master) ? 'lost' : `shade${i % 6}` }),
      h('bdi', p.cluster ? t('count.slots', whole(master.slotCount ?? 0)) : g.sentinels.length ? g.name : t('replication')),
      h('span.quiet', p.cluster ? ranges.slice(0, 4).join(', ') + (ranges.length > 4 ? ', …' : '') : g.sentinels.length > 0 && t('watched', answering, g.sentinels.length, g.quorum)),
      g.failingOver && h('span.state.warn', t('state.failover')),
      g.replicas.map((address) => live.byAddress.get(address)).some((n) => !down(n) && roleOf(n) !== 'standby') && actionButton({ action: 'failover', group: g.name }, { class: 'slight', 'aria-label': `${t('action.failover')}: ${g.master}` })))),
    [g.master, ...g.replicas].map((address) => row(live.byAddress.get(address))));
}

function backups({ at, backup, savedAt }) {
  const age = (since) => duration(Math.max(Math.round((at - since) / 1000), 1) * 1e6);
  const continuous = { none: !savedAt && t('backup.none'), unknown: t('backup.unknown'), stored: t('backup.stored', age(backup?.newest)) }[backup?.state];
  return [continuous, savedAt && t('backup.saved', age(savedAt))].filter(Boolean).map((says) => h('span.quiet', says));
}

function servers(p) {
  const grouped = new Set(p.groups.flatMap((g) => [g.master, ...g.replicas]));
  const others = (title, fits) => {
    const nodes = p.nodes.filter((n) => !grouped.has(n.address) && fits(n.role));
    return nodes.length > 0 && h('tbody', { key: title }, h('tr.group', h('th', { colspan: 4 + columns.length, scope: 'rowgroup' }, h('div', title))), nodes.map(row));
  };
  return h('section', { 'aria-labelledby': 'servers' },
    h('div.heading', h('h2', { id: 'servers' }, t('servers')), h('span.quiet', t(`replication.${p.replication}`)),
      backups(p), h('div.buttons', ['add', ...(p.cluster ? ['spread'] : []), 'setting', 'backup'].map((action) => actionButton({ action })))),
    h('div.card', h('table.servers', { 'aria-labelledby': 'servers' },
      h('thead', h('tr', [t('column.address'), t('column.role'), p.nodes.some((n) => n.zone) ? t('column.place') : t('column.host'), t('column.state')]
        .map((title) => h('th', { scope: 'col' }, title)),
        columns.map(([name]) => h('th.number', { scope: 'col' }, t(`figure.${name}`))))),
      others(t('proxies'), (role) => role === 'proxy'), p.groups.map((g, i) => groupRows(p, g, i)),
      others(t('sentinels'), (role) => role === 'sentinel'), others(t('others'), (role) => role !== 'sentinel' && role !== 'proxy'))));
}

const eventsShown = 10;
let allEvents = false;

const events = (p) => h('section', { 'aria-labelledby': 'events' }, h('div.heading', h('h2', { id: 'events' }, t('events'))),
  h('ol.card.events', p.events.slice(0, allEvents ? Infinity : eventsShown).map((e) => h('li', h('time', clock(e.at)), sign(e.level), h('span', phrase(e.says)))),
    !allEvents && p.events.length > eventsShown && h('li', button(t('events.more'), () => { allEvents = true; }, { class: 'slight' }))));

export function overview() {
  const p = live.picture;
  const known = p.nodes.some((n) => n.state === 'ok' && (n.role === 'master' || n.role === 'replica'));
  return [p.sites && sites(p), servers(p), p.cluster && slots(p), charts(ofServers, '', known ? p.total : null), events(p)];
}
