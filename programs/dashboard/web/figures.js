// What the charts show: each figure with its series, their units, and their current values.
import { ticks } from './plot.js';
import { t, short, precise, bytes, duration } from './words.js';

// The series in the order in which a point of the history has them.
const order = ['requests', 'memory', 'keys', 'clients', 'latency', 'cpu', 'behindMs', 'missPercent', 'evictions', 'expirations', 'netIn', 'netOut', 'unsaved', 'saving', 'errors'];

// A series has its index in a point, now(figures), which is null if nothing was measured, and shown(value of the history).
const series = (name, more = {}) => ({ name, index: order.indexOf(name), now: (f) => f[name] ?? 0, shown: (v) => v, ...more });

const percent = (v) => `${precise(v)}%`;

function hitRate(f) {
  const lookups = (f.hits ?? 0) + (f.misses ?? 0);
  return lookups ? (100 * (f.hits ?? 0)) / lookups : null;
}

function persistence(f) {
  if (f.saveFailed) return ['bad', t('persistence.failed')];
  return ['quiet', t(f.saving ? 'persistence.saving' : f.aof ? 'persistence.aof' : 'persistence.no.aof')];
}

const figure = (name, format, steps, more = {}) => [name, { name, format, ticks: steps, series: [series(name)], ...more }];

export const figures = Object.fromEntries([
  figure('requests', short, ticks.whole),
  figure('latency', duration, ticks.fine, { series: [series('latency', { now: (f) => f.latency || null })] }),
  figure('hitRate', percent, [25, 50, 100], { top: 100, series: [series('missPercent', { now: hitRate, shown: (missed) => 100 - missed })] }),
  figure('cpu', percent, ticks.whole),
  figure('memory', bytes, ticks.binary),
  figure('keys', short, ticks.whole),
  figure('evictions', precise, ticks.whole),
  figure('expirations', precise, ticks.whole),
  figure('clients', short, ticks.whole),
  figure('network', bytes, ticks.binary, { series: [series('netIn'), series('netOut')] }),
  figure('behindMs', (ms) => (ms ? duration(ms * 1000) : '0'), ticks.whole.slice(9), { series: [series('behindMs', { now: (f) => (f.lagKnown ? f.behindMs ?? 0 : null) })] }),
  figure('unsaved', short, ticks.whole, { band: series('saving'), state: persistence }),
  figure('errors', precise, ticks.whole),
]);

export const ofServers = Object.keys(figures).filter((name) => name !== 'errors');
export const ofProxies = ['requests', 'latency', 'errors', 'cpu', 'memory', 'clients'];
