// One key: its value page by page, and the dialogs that change it.
import { h } from './dom.js';
import { ask, live, order } from './api.js';
import { escaped, escapesBox, escapesMark } from './escapes.js';
import { groupsView, reloadGroup, streamID } from './groups.js';
import { area, askFor, button, check, choice, failure, field, form, isShown, nodeLink, switches } from './parts.js';
import { t, phrase, whole, bytes, duration, usage } from './words.js';

export const types = ['string', 'hash', 'list', 'set', 'zset', 'stream', 'ReJSON-RL'];
const isText = (type) => type === 'string' || type === 'ReJSON-RL'; // the value is shown and edited as one text
export const sketchTypes = ['MBbloom--', 'MBbloomCF', 'CMSk-TYPE', 'TopK-TYPE', 'TDIS-TYPE']; // shown by their figures, and not edited
const nameTitles = { hash: 'column.field', list: 'column.index', stream: 'column.id' };

let open = null; // {place, listChanged, starts, match, jump, raw, geo, page, error, readAt}; starts has the beginnings of this page and of those before

export const isOpen = (key) => open?.place.key === key.name && [key.group, ''].includes(open.place.group);

// An open key has the address #keys/key=NAME&db=NUMBER&group=MASTER, which can be bookmarked and sent to others.
let address = '';

export const keysAddress = () => (address ? `#keys/${address}` : '#keys');

function show(place, listChanged) {
  open = place && { place, listChanged, starts: [''], match: '', jump: '', raw: false, geo: false };
  if (open) load();
}

function setAddress(text, method) {
  address = text;
  if (location.hash.startsWith('#keys') && location.hash !== keysAddress()) history[method](null, '', keysAddress());
}

export function closeKey() {
  show(null);
  setAddress('', 'replaceState');
}

const needsGroup = (p) => !p.cluster && (p.groups.length > 1 || p.unsure === true);

export function openKey(place, listChanged) {
  const parts = new URLSearchParams({ key: place.key });
  if (place.database) parts.set('db', place.database);
  if (place.group && needsGroup(live.picture)) parts.set('group', place.group);
  show(place, listChanged);
  setAddress(String(parts), 'pushState');
}

// followAddress opens the key that an address names, if the address is new, and returns its place then.
export function followAddress(text, listChanged) {
  if (text === address) return null;
  address = text;
  const parts = new URLSearchParams(text);
  show(parts.has('key') ? { key: parts.get('key'), group: parts.get('group') ?? '', database: Number(parts.get('db')) || 0 } : null, listChanged);
  return open?.place;
}

async function load() {
  const own = open;
  const request = {};
  own.request = request;
  reloadGroup(own.place);
  const [page, error] = await ask('read', { ...own.place, from: own.starts.at(-1), match: own.match }).then((p) => [p, null], (e) => [null, e]);
  if (own.request === request) Object.assign(own, { page, error, readAt: performance.now(), fresh: true });
}

// takeReading returns the page or the error of the open key, once after each time that it was read.
export function takeReading() {
  if (!open?.fresh) return null;
  open.fresh = false;
  return open;
}

// askForChange opens a dialog that changes the key that is open now, whichever is open when the dialog is sent or answered.
// what returns the change, or null if there is none. done is called with the key's new place, unless the person has gone on to another key.
function askForChange(title, fields, verb, what, { grave, done } = {}) {
  const own = open;
  const key = { ...own.place, type: own.page.type };
  let asking = null; // the dialog
  const send = async (change) => {
    try {
      const place = change && await order('change', { ...key, ...change });
      if (done && open === own) done({ ...own.place, ...place }, own.listChanged);
      if (done) own.listChanged();
    } catch (error) {
      if (!error.key?.startsWith('ask.')) throw error;
      if (open !== own || !isShown(asking)) throw { key: 'error.unconfirmed' };
      asking = askFor(t('value.sure'), () => h('p.risk', phrase(error)), verb, () => send({ ...change, confirmed: error.key }), true);
    } finally {
      if (!done && open === own) load();
    }
  };
  asking = askFor(title, fields, verb, () => send(what()), grave);
}

// bare returns the parts of a datum that the dashboard needs for a change.
const bare = (datum) => datum && { text: datum.text, escaped: datum.escaped, cut: datum.cut, size: datum.size, digest: datum.digest };

function elementFields(type, s, named) {
  return [
    named && (type === 'hash' || type === 'stream') && field(t('column.field'), s, 'name', { required: true }),
    type === 'zset' && field(t('column.score'), s, 'score', { required: true }),
    area(t('column.value'), s, 'text', { required: s.cut }), // a value that is cut begins as an empty field
    escapesBox(s),
  ];
}

const typed = (s) => ({ name: { text: s.name ?? '', escaped: s.escaped }, value: { text: s.text ?? '', escaped: s.escaped }, score: s.score });

export function createKey(database, listChanged) {
  const s = { type: 'string', escaped: false };
  const p = live.picture;
  const masters = [...p.nodes.some((n) => n.role === 'proxy') ? [['', t('role.proxy')]] : [], ...p.groups.map((g) => [g.name, g.name])];
  askFor(t('keys.new'), () => [
    field(t('column.name'), s, 'key', { required: true }), choice(t('keys.type'), s, 'type', types.map((type) => [type, type])),
    needsGroup(p) && choice(t('role.master'), s, 'group', masters),
    p.unsure === true && h('p.risk', t('keys.unsure')), elementFields(s.type, s, true),
  ], t('save'), async () => {
    const place = { key: s.escaped ? s.key : escaped(s.key), group: s.group ?? '', database };
    openKey({ ...place, ...await order('change', { ...place, do: 'create', type: s.type, ...typed(s) }) }, listChanged);
    listChanged();
  });
}

function add() {
  const s = { escaped: false };
  const { type } = open.page;
  askForChange(t('value.add'), () => elementFields(type, s, true), t('save'), () => ({ do: 'add', ...typed(s) }));
}

function edit(element) {
  const { type, length, fieldTTLs } = open.page;
  const piece = type === 'string' && element.value.size < length;
  const s = { text: element.value.cut ? '' : element.value.text, escaped: Boolean(element.value.escaped), score: element.score, whole: !piece, cut: element.value.cut };
  askForChange(t('edit'), () => [
    element.value.cut && h('p.risk', t('value.replace')),
    fieldTTLs === 'denied' && h('p.risk', t('value.ttl.denied')),
    piece && [h('p.quiet', t('value.piece', whole(element.value.size))), check(t('value.whole'), s.whole, (on) => { s.whole = on; }, 'whole')],
    elementFields(type, s, false),
  ], t('save'), () => ({ do: 'set', ...typed(s), name: bare(element.name), old: { ...bare(element.value), cut: element.value.cut || piece }, whole: s.whole }));
}

function remove(element) {
  askForChange(t('value.remove'), () => h('p.data', h('bdi', (element.name ?? element.value).text.slice(0, 300))), t('delete'),
    () => ({ do: 'remove', name: bare(element.name), old: bare(element.value), value: element.name ? undefined : bare(element.value) }), { grave: true });
}

// expire changes the TTL of the key, or of a field of a hash.
function expire(element) {
  const ttl = (element ?? open.page).ttl ?? 0;
  const shown = ttl > 0 ? String(Math.max(Math.ceil((ttl - (performance.now() - open.readAt)) / 1000), 1)) : '';
  const s = { seconds: shown };
  askForChange(t('value.expire'), () => [element && h('p.data', h('bdi', element.name.text.slice(0, 300))), field(t('value.seconds'), s, 'seconds', { type: 'number', min: 1 })], t('save'),
    () => (s.seconds === shown ? null : { do: element ? 'expire-field' : 'expire', name: bare(element?.name), seconds: s.seconds }));
}

function rename() {
  const { key } = open.place;
  const plain = key.replaceAll('\\\\', '\\');
  const s = escaped(plain) === key ? { key: plain, escaped: false } : { key, escaped: true };
  const sharded = live.picture.cluster || live.picture.nodes.some((n) => n.role === 'proxy');
  askForChange(t('value.rename'), () => [field(t('column.name'), s, 'key'), escapesBox(s), sharded && h('p.quiet', t('value.rename.copy'))], t('save'),
    () => ({ do: 'rename', name: { text: s.key, escaped: s.escaped } }), { done: openKey });
}

function deleteKey() {
  const { key } = open.place;
  askForChange(t('value.delete'), () => h('p.data', h('bdi', key)), t('delete'), () => ({ do: 'delete' }), { grave: true, done: closeKey });
}

const datum = (d) => h('pre', { dir: 'ltr' }, !open.raw && d.readable ? d.readable
  : [d.escaped && escapesMark(), d.text, d.cut && h('span.quiet', ` … ${bytes(d.size)}`)]);

// columnsOf returns the columns of a table of elements, each as [title, class, cell of an element].
function columnsOf(page) {
  const about = (verb, e) => ({ class: 'slight', 'aria-label': `${verb}: ${(e.name ?? e.value).text.slice(0, 60)}` });
  const name = (e) => (page.type === 'stream' ? streamID(e.name.text) : h('bdi', e.name.text));
  const degrees = (i) => (e) => e.position?.[i].toFixed(5);
  const ttl = (e) => button(e.ttl ? duration(e.ttl * 1000) : '∞', () => expire(e), about(t('value.expire'), e));
  return [
    nameTitles[page.type] && [nameTitles[page.type], page.type === 'hash' ? 'data field' : 'data', name],
    ...page.type !== 'zset' ? [] : open.geo ? [['column.longitude', 'data', degrees(0)], ['column.latitude', 'data', degrees(1)]] : [['column.score', 'data', (e) => e.score]],
    [page.type === 'zset' || page.type === 'set' ? 'column.member' : 'column.value', 'wide', (e) => datum(e.value)],
    page.fieldTTLs === 'shown' && ['column.ttl', 'number', ttl],
    [null, 'number', (e) => [page.type !== 'stream' && button(t('edit'), () => edit(e), about(t('edit'), e)), button(t('delete'), () => remove(e), about(t('delete'), e))]],
  ].filter(Boolean);
}

function elements(page) {
  const list = page.elements ?? [];
  if (sketchTypes.includes(page.type)) return h('table.facts.elements', h('tbody', list.map((e) => h('tr', h('th', { scope: 'row' }, e.name.text), h('td.data', e.value.text)))));
  if (!types.includes(page.type)) return h('p.quiet', t('value.foreign'));
  if (page.cardinality !== undefined && !open.raw) return h('p.string', t('value.cardinality', whole(page.cardinality)));
  if (isText(page.type)) return list.map((e) => h('div.string', { tabindex: 0, role: 'region', 'aria-label': t('column.value') }, datum(e.value)));
  const columns = columnsOf(page);
  return h('div.scrolls', h('table.facts.elements', page.groups && h('caption', t('value.entries')),
    h('thead', h('tr', columns.map(([title, kind]) => (title ? h('th', { scope: 'col', class: kind === 'number' && kind }, t(title)) : h('td'))))),
    h('tbody', list.map((e) => h('tr', columns.map(([, kind, cell]) => h('td', { class: kind }, cell(e))))))));
}

function pager(page) {
  const go = (starts) => { open.starts = starts; load(); };
  if (!page.next && open.starts.length === 1 && !open.match && !open.starts[0]) return null;
  return h('div.controls',
    ['hash', 'set', 'zset'].includes(page.type)
      ? form(() => go(['']), field(t('keys.pattern'), open, 'match', { type: 'search' }))
      : form(() => go([open.jump]), field(t('value.jump'), open, 'jump')),
    h('div.buttons', button(t('value.back'), () => go(open.starts.slice(0, -1)), { disabled: open.starts.length === 1 }),
      button(t('value.next'), () => go([...open.starts, page.next]), { disabled: !page.next })));
}

export function valueView() {
  if (!open) return h('div.card.value.empty', h('p.quiet', t('value.none')));
  const { page, place } = open;
  const formats = [...new Set(page?.elements?.map((e) => e.value.format).filter(Boolean))];
  if (page?.cardinality !== undefined) formats.push('HyperLogLog');
  const mayBeGeo = open.geo || page?.elements?.every((e) => e.position);
  return h('section.card.value', { key: place, 'aria-label': t('column.value'), tabindex: -1, mount: (e) => e.focus() },
    h('h2.data', h('bdi', place.key || '""')), failure(open.error),
    page && [
      h('p.about', h('span.type', page.type), !sketchTypes.includes(page.type) && h('span', isText(page.type) ? bytes(page.length) : t('count.elements', whole(page.length))),
        page.memory > 0 && h('span', t('value.memory', usage(page))),
        h('span', page.ttl < 0 ? t('value.lasting') : t('value.ttl', duration(page.ttl * 1000))), nodeLink(page.node)),
      h('div.buttons',
        isText(page.type) ? button(t('edit'), () => edit(page.elements[0])) : types.includes(page.type) && button(t('value.add'), add),
        button(t('value.expire'), () => expire(null)), button(t('value.rename'), rename), button(t('reload'), load), button(t('value.delete'), deleteKey, { class: 'grave' }),
        formats.length > 0 && switches(t('value.form'), open.raw, [[false, formats.join(' / ')], [true, t('value.raw')]], (raw) => { open.raw = raw; }),
        mayBeGeo && switches(t('value.scores'), open.geo, [[false, t('column.score')], [true, t('value.geo')]], (geo) => { open.geo = geo; })),
      groupsView(place, page.groups), pager(page), elements(page),
    ]);
}
