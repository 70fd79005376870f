// The figures of the deployment or of one server, each with its history.
import { h } from './dom.js';
import { ask } from './api.js';
import { switches } from './parts.js';
import { t, short, bytes, duration, clock } from './words.js';

// The figures in the order in which a point of the history has them.
const figures = [
  ['requests', short], ['memory', bytes], ['keys', short], ['clients', short], ['latency', duration],
  ['cpu', (percent) => `${percent} %`], ['behindMs', (ms) => (ms ? duration(ms * 1000) : '0')],
];
const [width, height] = [180, 40];
const reloadEveryMs = 5000;

let seconds = 900;
let loaded = { what: null, atMs: 0, chart: null };
let pointed = null; // index of the point under the pointer, in all charts at once

function history(node) {
  const what = `${node} ${seconds}`;
  if (loaded.what !== what || Date.now() - loaded.atMs > reloadEveryMs) {
    const own = { what, atMs: Date.now(), chart: loaded.what === what ? loaded.chart : null };
    loaded = own;
    ask('history', { node, seconds }).then((chart) => { own.chart = chart; }, () => {});
  }
  if (!loaded.chart) return null;
  // A dashboard that has just begun stretches the little that it has.
  const { from, step, points } = loaded.chart;
  const first = Math.max(0, Math.min(points.findIndex(Boolean), points.length - 12));
  return { from: from + first * step, step, points: points.slice(first) };
}

function curve(values, label) {
  const top = Math.max(1, ...values) * 1.1;
  const x = (i) => ((i / (values.length - 1)) * width).toFixed(1);
  let line = '';
  let fill = '';
  values.forEach((value, i) => {
    if (value === null) return;
    const at = `${x(i)} ${(height - 1 - (value / top) * (height - 2)).toFixed(1)}`;
    const begins = (values[i - 1] ?? null) === null;
    line += begins ? `M${at}h0` : `L${at}`;
    fill += `${begins ? `M${x(i)} ${height}` : ''}L${at}${(values[i + 1] ?? null) === null ? `V${height}Z` : ''}`;
  });
  return h('svg', {
    viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: 'none', role: 'img', 'aria-label': label,
    onpointermove: (e) => { pointed = Math.round((e.offsetX / e.currentTarget.clientWidth) * (values.length - 1)); },
    onpointerleave: () => { pointed = null; },
  }, h('path.fill', { d: fill }), h('path.line', { d: line }), pointed !== null && h('line', { x1: x(pointed), x2: x(pointed), y1: 0, y2: height }));
}

// charts shows the figures now of a node, or for '' of the whole deployment.
export function charts(node, now) {
  const chart = history(node);
  return h('section', { 'aria-labelledby': 'figures' },
    h('div.heading', h('h2', { id: 'figures' }, t('figures')), chart && h('span.quiet', t('since', clock(chart.from))),
      switches(t('span'), seconds, [[900, t('unit.minutes', 15)], [3600, t('unit.minutes', 60)], [14400, t('unit.hours', 4)]], (s) => { seconds = s; })),
    h('div.tiles', figures.map(([name, show], i) => {
      const values = chart?.points.map((p) => p?.[i] ?? null) ?? [null, null];
      const peak = t('peak', show(Math.max(now[name] ?? 0, ...values)));
      const then = pointed === null ? null : values[pointed] ?? null;
      return h('div.tile', h('h3', t(`figure.${name}`)), h('p.big', show(then ?? now[name] ?? 0)),
        h('p.quiet', then === null ? peak : clock(chart.from + pointed * chart.step)), curve(values, peak));
    })));
}
