// The charts of the deployment or of one node, and the large view of one of them.
import { h, redraw } from './dom.js';
import { ask } from './api.js';
import { figures } from './figures.js';
import { button, closeDialog, openDialog, switches } from './parts.js';
import { lineColor, plot } from './plot.js';
import { t, clock } from './words.js';

const reloadEveryMs = 5000;
const pointsLeast = 12;

let seconds = 900;
const spans = () => switches(t('span'), seconds, [[900, t('unit.minutes', 15)], [3600, t('unit.hours', 1)], [14400, t('unit.hours', 4)]], (s) => { seconds = s; });

// polled returns a function that gives the newest answer to a request, or null, and repeats the request when the answer is old.
function polled(name) {
  let newest = {};
  return (request) => {
    const what = JSON.stringify(request);
    if (newest.what !== what || Date.now() - newest.atMs > reloadEveryMs) {
      const own = { what, atMs: Date.now(), answer: newest.what === what ? newest.answer : null };
      newest = own;
      ask(name, request).then((answer) => { own.answer = answer; }, () => {});
    }
    return newest.answer;
  };
}

const history = polled('history');
const comparison = polled('compare');

// course returns what a plot needs of an answer. A dashboard that has just started stretches the little that it has over the width.
function course(source, lines, hasData) {
  const count = lines[0].values.length;
  const first = Math.max(0, Math.min(lines[0].values.findIndex((_, i) => hasData(i)), count - pointsLeast));
  return { source, from: source.from + first * source.step, step: source.step, lines: lines.map((line) => ({ ...line, values: line.values.slice(first) })) };
}

const shown = (series, value) => (value == null ? null : series.shown(value));

// courseOf returns the series of a figure in the history of a node, or for '' of the whole deployment.
function courseOf(figure, node) {
  const chart = history({ node, seconds });
  if (!chart) return null;
  const lines = [...figure.series, figure.band].filter(Boolean)
    .map((s) => ({ label: t(`series.${s.name}`), band: s === figure.band, values: chart.points.map((p) => shown(s, p?.[s.index])) }));
  return course(chart, lines, (i) => chart.points[i]);
}

// courseByNode returns one series with a line for each server.
function courseByNode(series) {
  const answer = comparison({ series: series.index, seconds });
  if (!answer?.lines) return null;
  const lines = answer.lines.map(({ address, values }) => ({ label: address, values: values.map((v) => shown(series, v)) }));
  return { ...course(answer, lines, (i) => lines.some((line) => line.values[i] !== null)), others: answer.others };
}

// A pointer has the index of the point under the mouse, or null.
function pointer() {
  const p = { at: null, set(at) { if (p.at !== at) { p.at = at; redraw(); } } };
  return p;
}

const text = (figure, value) => (value == null ? '–' : figure.format(value));
const swatch = (i) => h('span.swatch', { style: { '--shade': lineColor(i) } });
const plotOf = (figure, c, more) => plot({ ...c, name: figure.name, format: figure.format, ticks: figure.ticks, top: figure.top, label: t(`figure.${figure.name}`), ...more });

function legend(figure, c, at) {
  const row = ({ label, values }, i) => {
    const measured = values.filter((v) => v !== null);
    const extreme = (pick) => text(figure, measured.length ? pick(...measured) : null);
    return h('tr', h('th', { scope: 'row' }, swatch(i), label),
      [text(figure, values.at(at ?? -1) ?? (at === null ? values.at(-2) : null)), extreme(Math.min), extreme(Math.max)].map((cell) => h('td.number', cell)));
  };
  return h('table.facts.legend',
    h('thead', h('tr', h('td'), [at === null ? t('chart.last') : clock(c.from + at * c.step), t('chart.min'), t('chart.max')].map((title) => h('th.number', { scope: 'col' }, title)))),
    h('tbody', c.lines.filter((line) => !line.band).map(row)));
}

function enlarge(figure, node) {
  const mouse = pointer();
  let split = null; // the series that is shown for each server; null shows the total
  const splits = figure.series.map((s) => [s, figure.series.length > 1 ? `${t('chart.nodes')}: ${t(`series.${s.name}`)}` : t('chart.nodes')]);
  openDialog([t(`figure.${figure.name}`), node].filter(Boolean).join(' · '), () => {
    const c = split ? courseByNode(split) : courseOf(figure, node);
    return h('div.large', h('p.quiet', t(`about.${figure.name}`)),
      h('div.controls', !node && switches(t('chart.lines'), split, [[null, t('chart.total')], ...splits], (s) => { split = s; }), spans()),
      c ? plotOf(figure, c, { point: mouse.set }) : h('div.plot', { key: 'empty' }),
      c && legend(figure, c, mouse.at), c?.others > 0 && h('p.quiet', t('chart.others', c.others)),
      h('div.buttons', button(t('close'), closeDialog, { class: 'main' })));
  });
}

const mouse = pointer(); // of all small charts at once

function tile(figure, node, now) {
  const c = courseOf(figure, node);
  const pointed = c && mouse.at !== null;
  const values = figure.series.map((s, i) => text(figure, pointed ? c.lines[i].values[mouse.at] : now && s.now(now)));
  const [level, state] = (now && figure.state?.(now)) ?? [];
  const title = t(`figure.${figure.name}`);
  return h('div.tile', { key: figure.name },
    h('h3', button([title, h('span', { 'aria-hidden': 'true' }, ' ⤢')], () => enlarge(figure, node), { 'aria-label': t('chart.enlarge', title) })),
    h('p.big', values.length === 1 ? values[0] : values.map((value, i) => h('span.part', swatch(i), h('span.quiet', t(`series.${figure.series[i].name}`)), ' ', value)),
      state && h('span.remark', { class: level }, state)),
    c ? plotOf(figure, c, { point: mouse.set, sync: 'tiles' }) : h('div.plot', { key: 'empty' }));
}

// charts shows some figures of a node, or for '' of the whole deployment. now has their current values, or is null if they
// are unknown.
export function charts(names, node, now) {
  const c = mouse.at !== null && courseOf(figures[names[0]], node);
  return h('section', { 'aria-labelledby': 'figures', onpointerleave: (e) => { if (e.pointerType === 'mouse') mouse.at = null; } },
    h('div.heading', h('h2', { id: 'figures' }, t('figures')), c && h('span.quiet.moment', t('chart.at', clock(c.from + mouse.at * c.step))), spans()),
    h('div.tiles', { class: names.length % 4 !== 0 && 'three' }, names.map((name) => tile(figures[name], node, now))));
}
