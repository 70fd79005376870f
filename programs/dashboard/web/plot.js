// Time series on a canvas. This is the only module that knows uPlot.
import { h, redraw } from './dom.js';
import { language } from './words.js';

const palettes = {
  dark: { text: '#919ba9', grid: '#2a303a', lines: ['#7fb0f5', '#5cc4b8', '#b49cf0', '#e0a878', '#8fca7a', '#e590c4', '#d5dae1', '#d2c766', '#4f86d8', '#3a968c', '#8670c8', '#b07a50'] },
  light: { text: '#5a6472', grid: '#e6e9ee', lines: ['#1f5fbf', '#12867c', '#7a52c7', '#b3601a', '#4a8a2c', '#b83b8a', '#1b2129', '#8c7f00', '#6fa0e6', '#55b8ae', '#ab90e4', '#d99c68'] },
};
const palette = () => palettes[document.documentElement.dataset.theme];
export const lineColor = (i) => palette().lines[i % palette().lines.length];

// Steps between the ticks of an axis.
const powers = (base, count, factors) => Array.from({ length: count }, (_, i) => factors.map((f) => f * base ** i)).flat();
export const ticks = { whole: powers(10, 13, [1, 2, 5]), binary: powers(2, 50, [1]), fine: [0.1, 0.2, 0.5, ...powers(10, 9, [1, 2, 5])] };
const timeTicks = [5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 14400];

const timeLabels = (_plot, times, _axis, _space, step) => times.map((s) => new Date(s * 1000).toTimeString().slice(0, step < 60 ? 8 : 5));

// A value between two gaps has no line, so it gets a dot.
const isolated = (plot, series) => plot.data[series].flatMap((v, i, all) => (v !== null && all[i - 1] == null && all[i + 1] == null ? [i] : []));

function options(spec, size) {
  const { text, grid } = palette();
  const axis = { stroke: text, font: '11px system-ui, sans-serif', gap: 4, ticks: { show: false }, grid: { stroke: grid, width: 1 } };
  const line = ({ band }, i) => (band
    ? { scale: 'band', width: 0, fill: `${text}40`, paths: uPlot.paths.stepped({ align: 1 }), points: { show: false } }
    : { stroke: lineColor(i), width: 1.5, fill: spec.lines.length < 3 && i === 0 ? `${lineColor(i)}1f` : null, points: { show: false, size: 4, fill: lineColor(i), filter: isolated } });
  // The padding on the right has room for half a time label.
  return {
    ...size, padding: [8, 26, 0, 0], legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false }, points: { size: 6 }, sync: spec.sync ? { key: spec.sync } : undefined },
    scales: { y: { range: (_plot, _least, most) => [0, spec.top ?? Math.max((most ?? 0) * 1.1, spec.ticks[0])] }, band: { range: [0, 1] } },
    axes: [
      { ...axis, size: 20, space: size.width > 250 ? 76 : 52, incrs: timeTicks, values: timeLabels },
      { ...axis, size: 58, space: size.height > 200 ? 44 : 20, incrs: spec.ticks, values: (_plot, values) => values.map((v) => (v ? spec.format(v) : '0')) },
    ],
    series: [{}, ...spec.lines.map(line)],
    hooks: { setCursor: [(plot) => spec.point(plot.cursor.idx ?? null)] },
  };
}

const plots = new Map(); // by their elements: {plot, shape, source}
const resizes = new ResizeObserver(redraw);

function paint(element, spec) {
  for (const [other, { plot }] of plots) {
    if (!other.isConnected) { plot.destroy(); plots.delete(other); resizes.unobserve(other); }
  }
  const size = { width: element.clientWidth, height: element.clientHeight };
  const shape = JSON.stringify([size, spec.name, spec.lines.length, document.documentElement.dataset.theme, language]);
  const data = () => [spec.lines[0].values.map((_, i) => (spec.from + i * spec.step) / 1000), ...spec.lines.map((line) => line.values)];
  const own = plots.get(element);
  if (own?.shape !== shape) {
    if (own) own.plot.destroy(); else resizes.observe(element);
    plots.set(element, { plot: new uPlot(options(spec, size), data(), element), shape, source: spec.source });
  } else if (own.source !== spec.source) {
    own.source = spec.source;
    own.plot.setData(data());
  }
}

// plot shows lines, each {values, band}, whose first values are at the time from and which have one every step milliseconds. A band
// shades the times at which its value is above 0. The other fields of spec:
//   name, label    what is shown, for the program and for a screen reader
//   source         the object that the values come from; they are drawn again when it is another one
//   format, ticks  labels and steps of the vertical axis; top fixes its end
//   point          is told the index under the pointer, or null
//   sync           plots with the same name share their pointer
export const plot = (spec) => h('div.plot', { role: 'img', 'aria-label': spec.label, paint: (element) => paint(element, spec) });
