// The consumer groups of a stream, and the consumers and pending entries of one of them.
import { h } from './dom.js';
import { ask } from './api.js';
import { button, failure } from './parts.js';
import { t, whole, duration, moment } from './words.js';

let chosen = null; // {place, name, starts, page, error}; starts has the first IDs of this page of pending entries and of those before

function choose(place, name, starts) {
  const own = { place, name, starts };
  chosen = own;
  ask('consumers', { ...place, name, from: starts.at(-1) }).then((page) => { own.page = page; }, (error) => { own.error = error; });
}

// reloadGroup asks again for the group that is shown, if it is one of the stream at a place.
export function reloadGroup(place) {
  if (chosen?.place === place) choose(place, chosen.name, chosen.starts);
}

// streamID shows an ID with its time. An ID that an application has chosen itself may not be a time.
export function streamID(id) {
  const ms = Number(id.split('-')[0]);
  return [h('bdi.id', id), ms > 1e12 && ms < 1e13 && h('time.quiet', moment(ms))];
}

// A column is [title, cell of a row, whether it is a number].
const table = (caption, columns, rows) => rows?.length > 0 && h('div.scrolls', h('table.facts', { class: columns.length > 3 && 'records' }, h('caption', caption),
  h('thead', h('tr', columns.map(([title, , number]) => h('th', { scope: 'col', class: number && 'number' }, t(title))))),
  h('tbody', rows.map((row) => h('tr', columns.map(([title, cell, number]) => h('td', { class: number ? 'number' : 'data', 'data-label': t(title) }, cell(row))))))));

const pending = ['column.pending', (row) => whole(row.pending), true];
const idle = ['column.idle', (row) => (row.idle > 0 ? duration(row.idle * 1000) : '0'), true];

function groupView({ place, name, starts, page, error }) {
  return [failure(error), page && [
    table(t('group.consumers', name), [['column.name', (c) => h('bdi', c.name)], pending, idle], page.consumers),
    table(t('group.pending', name), [['column.id', (e) => streamID(e.id)], ['column.consumer', (e) => h('bdi', e.consumer)], idle,
      ['column.deliveries', (e) => whole(e.deliveries), true]], page.pending) || h('p.quiet', t('group.settled')),
    (page.next || starts.length > 1) && h('div.buttons',
      button(t('group.older'), () => choose(place, name, starts.slice(0, -1)), { disabled: starts.length === 1 }),
      button(t('group.newer'), () => choose(place, name, [...starts, page.next]), { disabled: !page.next })),
  ]];
}

export function groupsView(place, groups) {
  const isChosen = (g) => chosen?.place === place && chosen.name === g.name;
  const toggle = (g) => { if (isChosen(g)) chosen = null; else choose(place, g.name, ['']); };
  return groups && h('div.groups',
    table(t('group.all'), [
      ['column.name', (g) => button(h('bdi', g.name), () => toggle(g), { class: 'slight', 'aria-expanded': String(isChosen(g)) })],
      ['column.delivered', (g) => streamID(g.lastDelivered)],
      ['column.consumers', (g) => whole(g.consumers), true], pending, ['column.lag', (g) => (g.lag === null ? '–' : whole(g.lag)), true],
    ], groups),
    groups.some(isChosen) && groupView(chosen));
}
