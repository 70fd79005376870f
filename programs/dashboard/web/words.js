// Sentences and numbers in the reader's language.
import { h, redraw } from './dom.js';

export let language = localStorage.getItem('language') ?? (navigator.language.startsWith('zh') ? 'zh' : 'en');
let sentences = {};

export async function speak(wanted) {
  const code = wanted === 'zh' ? 'zh' : 'en';
  sentences = await (await fetch(`${code}.json`)).json();
  language = code;
  document.documentElement.lang = code === 'zh' ? 'zh-Hans' : 'en';
  redraw();
}

// sentence returns the words for a key. A count of one slot becomes singular, unless the words after it depend on the plural.
const sentence = (key, args) => (sentences[key] ?? key).replace(/\{(\d)\} slots(?! are| that)/g, (plural, i) => (String(args[i]) === '1' ? `{${i}} slot` : plural));

export const t = (key, ...args) => sentence(key, args).replace(/\{(\d)\}/g, (_, i) => args[i] ?? '');

// phrase returns a sentence of the server. Each argument is isolated, so that right-to-left text cannot reorder its neighbours.
export const phrase = ({ key, args = [] }, suffix = '') =>
  sentence(key + suffix, args).split(/\{(\d)\}/).map((part, i) => (i % 2 ? h('bdi', args[part]) : part));

const formats = {};
const format = (name, options) => (formats[language + name] ??= new Intl.NumberFormat(language, options));

export const whole = (n) => format('whole', { maximumFractionDigits: 0 }).format(n);
export const short = (n) => (n < 10000 ? whole(n) : format('short', { notation: 'compact', maximumSignificantDigits: 3 }).format(n));
const rounded = (n) => format('rounded', { maximumSignificantDigits: 3 }).format(n);
export const precise = (n) => (n < 1000 ? rounded(n) : short(n));

export function bytes(n) {
  const power = Math.min(Math.floor(Math.log2(Math.max(n, 1)) / 10), 4);
  const scaled = n / 1024 ** power;
  return `${scaled < 1000 ? rounded(scaled) : whole(scaled)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][power]}`;
}

// usage returns the memory of a key, and marks an estimate.
export const usage = ({ memory, estimated }) => (estimated ? t('value.estimate', bytes(memory)) : bytes(memory));

export function duration(usec) {
  if (usec < 1e3) return `${rounded(usec)} µs`;
  if (usec < 1e6) return `${rounded(usec / 1e3)} ms`;
  const seconds = usec / 1e6;
  if (seconds < 120) return t('unit.seconds', rounded(seconds));
  if (seconds < 7200) return t('unit.minutes', whole(seconds / 60));
  return seconds < 172800 ? t('unit.hours', whole(seconds / 3600)) : t('unit.days', whole(seconds / 86400));
}

export function clock(ms) {
  const date = new Date(ms);
  const day = date.toDateString() === new Date().toDateString() ? '' : `${date.toLocaleDateString(language, { month: 'short', day: 'numeric' })} `;
  return day + date.toTimeString().slice(0, 8);
}

// moment returns a local date and time with milliseconds, as in 2026-01-31 14:05:09.042.
export function moment(ms) {
  return new Date(ms - new Date(ms).getTimezoneOffset() * 60000).toISOString().slice(0, 23).replace('T', ' ');
}
