// The search for keys: as a list, as a tree of prefixes, the largest ones, and the hot ones.
import { h } from './dom.js';
import { ask, keepPattern, lastPattern } from './api.js';
import { actionButton } from './actions.js';
import { button, choice, databaseField, failure, field, form, switches } from './parts.js';
import { createKey, followAddress, isOpen, openKey, closeKey, sketchTypes, takeReading, types, valueView } from './value.js';
import { t, whole, duration, usage } from './words.js';

export { keysAddress } from './value.js';

const pageKeys = 200; // a list waits for the person when it has found so many more keys
const shownMost = 1000; // a tree shows so many keys, and so many folders
const foldersMost = 50000; // folders whose keys are counted
const largestShown = 50;

const byName = new Intl.Collator('en', { numeric: true }).compare;

const query = { mode: 'list', pattern: lastPattern(), type: '', database: '0', folder: '' };
let result = null;

function search() {
  result?.end.abort();
  keepPattern(query.pattern);
  result = { query: { ...query, database: Number(query.database) }, keys: new Map(), folders: new Map(), direct: 0, cursors: null, percent: 0, missed: [] };
  goOn(result);
}

async function goOn(r) {
  const end = new AbortController();
  Object.assign(r, { end, runs: true, error: null });
  const enough = r.keys.size + pageKeys;
  try {
    if (r.query.mode === 'hot') take(r, { keys: await ask('hot', { database: r.query.database }, end.signal), done: true });
    while (!r.done && (r.query.mode !== 'list' || r.keys.size < enough)) take(r, await ask('search', { ...r.query, cursors: r.cursors }, end.signal));
  } catch (error) {
    if (!end.signal.aborted) r.error = error;
  }
  r.runs = false;
}

function take(r, slice) {
  Object.assign(r, { cursors: slice.cursors, done: slice.done, percent: slice.percent, selection: slice.selection });
  r.missed.push(...slice.missed ?? []);
  for (const key of slice.keys ?? []) {
    r.direct++;
    if (r.query.mode !== 'tree' || r.keys.size < shownMost) r.keys.set(`${key.group} ${key.name}`, key);
  }
  for (const [name, count] of Object.entries(slice.folders ?? {})) {
    if (r.folders.has(name) || r.folders.size < foldersMost) r.folders.set(name, (r.folders.get(name) ?? 0) + count);
  }
  const sorted = [...r.keys].sort(([, a], [, b]) => (b.size ?? 0) - (a.size ?? 0) || byName(a.name, b.name));
  r.keys = new Map(r.query.mode === 'largest' ? sorted.slice(0, largestShown) : sorted);
  r.largestFolders = [...r.folders].sort(([a, m], [b, n]) => n - m || (a < b ? -1 : 1)).slice(0, shownMost);
}

// refresh gives the open key's row what has just been read of it.
function refresh(r, { page, error }) {
  for (const [id, key] of r.keys) {
    if (!isOpen(key)) continue;
    if (page) Object.assign(key, { ttl: page.ttl, memory: page.memory, estimated: page.estimated });
    if (error?.key === 'error.gone' && r.keys.delete(id)) r.direct--;
  }
}

function enter(folder) {
  query.folder = folder;
  search();
}

function crumbs(folder) {
  const parts = folder.split(':').slice(0, -1);
  return h('nav.crumbs', { 'aria-label': t('keys.folder') }, button(t('keys.all'), () => enter(''), { class: 'slight' }),
    parts.map((part, i) => button(h('bdi', `${part}:`), () => enter(`${parts.slice(0, i + 1).join(':')}:`), { class: 'slight data' })));
}

function list(r) {
  const { mode, folder, database } = r.query;
  const size = (key) => (mode === 'hot' ? t('keys.rate', whole(key.size)) : key.memory > 0 && usage(key));
  const count = mode === 'tree' ? [...r.folders.values()].reduce((a, b) => a + b, r.direct) : r.keys.size;
  return h('div.card.found',
    mode === 'tree' && crumbs(folder),
    h('div.progress', h('span', { role: 'status' }, r.runs ? t('keys.searching') : r.done ? t('count.keys', whole(count)) : t('keys.sofar', whole(count), r.percent)),
      r.runs && h('progress', { max: 100, value: r.percent, 'aria-label': t('keys.searching') }),
      !r.done && (r.runs ? button(t('stop'), () => r.end.abort(), { class: 'slight' }) : button(t('keys.more'), () => goOn(r), { class: 'slight' }))),
    failure(r.error), r.missed.map(failure),
    h('ul', (r.largestFolders ?? []).map(([name, keys]) => h('li', { key: name },
      button([h('span.type', '▸'), h('bdi.data', name.slice(folder.length)), h('span.quiet', whole(keys))], () => enter(name)))),
    [...r.keys].map(([id, key]) => h('li', { key: id }, button(
      [h('span.type', key.type), h('bdi.data', key.name.slice(mode === 'tree' ? folder.length : 0) || '""'),
        key.ttl > 0 && h('span.quiet.ttl', t('value.ttl', duration(key.ttl * 1000))), h('span.quiet.size', size(key))],
      () => openKey({ key: key.name, group: key.group, database }, search), { 'aria-current': isOpen(key) && 'true' },
    )))));
}

// keysView shows the search, and the key that the rest of the page's address names.
export function keysView(address) {
  const place = followAddress(address, search);
  if (place && place.database !== Number(query.database)) {
    query.database = String(place.database);
    search();
  }
  if (!result) search();
  const hot = query.mode === 'hot';
  const reading = takeReading();
  if (reading) refresh(result, reading);
  return [
    h('h2.unseen', t('view.keys')),
    h('div.controls',
      switches(t('keys.mode'), query.mode, ['list', 'tree', 'largest', 'hot'].map((mode) => [mode, t(`mode.${mode}`)]), (mode) => { query.mode = mode; enter(''); }),
      form(() => enter(''), !hot && field(t('keys.pattern'), query, 'pattern', { type: 'search', placeholder: 'user:*' }),
        !hot && choice(t('keys.type'), query, 'type', [['', t('keys.any')], ...[...types, ...sketchTypes].map((type) => [type, type])], { onchange: search }),
        databaseField(query, { onchange: () => { closeKey(); enter(''); } }), h('button.main', t(hot ? 'keys.sample' : 'keys.search'))),
      h('div.buttons', button(t('keys.new'), () => createKey(Number(query.database), search)),
        actionButton({ action: 'purge', prefix: result.selection, database: Number(query.database) }, {}, null, () => { closeKey(); search(); }))),
    hot && h('p.quiet', t('keys.hot')),
    h('div.panes', list(result), valueView()),
  ];
}
