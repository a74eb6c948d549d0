// A line chart over time, in SVG, with a legend. Times are milliseconds since 1970. All text from outside is set as text.

export const CHAR_PX = 6.6;
const COLOURS = 6, DASHES = 4, TOP = 8, BOTTOM = 20, RIGHT = 6, LABEL_PX = 78;
const TICKS_S = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10800, 21600, 43200, 86400];

const rounded = (value) => Number(value.toPrecision(3)).toLocaleString("en", { maximumFractionDigits: 6 });
function scaled(value, units) {
  const [unit, size] = units.find(([, least]) => Math.abs(value) >= least * 0.9995) ?? units.at(-1);
  return `${rounded(value / size)}${unit}`;
}

export const count = (value) => (Math.abs(value) < 1e4 ? (Math.abs(value) < 100 ? Number(value.toFixed(2)) : Math.round(value)).toLocaleString("en") : scaled(value, [["G", 1e9], ["M", 1e6], ["k", 1e3]]));
export const bytes = (value) => scaled(value, [[" TB", 1e12], [" GB", 1e9], [" MB", 1e6], [" kB", 1e3], [" B", 1]]);
export const seconds = (value) => (value === 0 ? "0 s" : Math.abs(value) >= 1000 ? `${count(value)} s` : scaled(Number(value.toFixed(6)), [[" s", 1], [" ms", 1e-3]]));
export const clock = (at) => new Date(at).toLocaleTimeString("en-GB");

export function svg(name, attributes, text) {
  const element = document.createElementNS("http://www.w3.org/2000/svg", name);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, value);
  if (text !== undefined) element.textContent = text;
  return element;
}

// Round values that include zero and every point.
function valueTicks(series, parts) {
  let low = 0, high = 0, integers = true;
  for (const { points } of series) for (const [, value] of points) {
    if (value === null) continue;
    low = Math.min(low, value);
    high = Math.max(high, value);
    integers &&= Number.isInteger(value);
  }
  if (high === low) high = 1;
  const rough = (high - low) / parts, power = 10 ** Math.floor(Math.log10(rough));
  const step = Math.max(integers ? 1 : 0, [1, 2, 5, 10].find((factor) => factor * power >= rough * 0.999) * power);
  const first = Math.floor(low / step), last = Math.ceil(high / step - 1e-9);
  return Array.from({ length: last - first + 1 }, (_, place) => (first + place) * step);
}

// Round times in the browser's time zone, as many as have room for a label.
function timeTicks(from, to, width) {
  const step = 1000 * (TICKS_S.find((size) => (size * 1000 * width) / (to - from) >= LABEL_PX) ?? TICKS_S.at(-1));
  const offset = new Date(to).getTimezoneOffset() * 60000, ticks = [];
  for (let at = Math.ceil((from - offset) / step) * step + offset; at <= to; at += step) ticks.push([at, clock(at).slice(0, step < 60000 ? 8 : 5)]);
  return ticks;
}

function linePath(points, x, y, gap) {
  let path = "", before = null;
  for (const [at, value] of points) {
    if (value !== null) {
      const place = `${x(at).toFixed(1)} ${y(value).toFixed(1)}`;
      path += before !== null && at - before <= gap ? `L${place}` : `M${place}h0`; // h0: a single point is a dot
    }
    before = value === null ? null : at;
  }
  return path;
}

// What every chart has. x: time → position. under: the time axis and the bands. over: the marks.
export function backdrop({ from, to, bands = [], marks = [] }, { left, right, floor }) {
  const x = (at) => left + ((Math.min(to, Math.max(from, at)) - from) / (to - from)) * (right - left);
  const titled = (element, label) => { element.append(svg("title", {}, label)); return element; };
  const under = bands.filter((band) => band.to >= from && band.from <= to).map((band) => titled(svg("rect", { class: "band", x: x(band.from), y: TOP, width: Math.max(2, x(band.to) - x(band.from)), height: floor - TOP }), band.label));
  under.push(svg("line", { class: "axis", x1: left, x2: right, y1: floor, y2: floor }));
  for (const [at, label] of timeTicks(from, to, right - left)) {
    const half = (label.length * CHAR_PX) / 2;
    under.push(svg("line", { class: "axis", x1: x(at), x2: x(at), y1: floor, y2: floor + 4 }));
    if (x(at) >= half && x(at) + half <= right + RIGHT) under.push(svg("text", { class: "time", x: x(at), y: floor + BOTTOM - 4 }, label));
  }
  const over = marks.filter(({ at }) => at >= from && at <= to).map(({ at, label }) => titled(svg("line", { class: "mark", x1: x(at), x2: x(at), y1: TOP, y2: floor }), label));
  return { x, under, over };
}

export class Chart {
  constructor(holder, title) {
    this.title = title;
    this.plot = svg("svg", { class: "chart", role: "img", "aria-label": title });
    this.legend = document.createElement("p");
    this.legend.className = "legend";
    this.pointer = null;
    holder.append(this.plot, this.legend);
    const point = (place) => { this.pointer = place; this.drawLegend(); };
    this.plot.addEventListener("pointermove", (event) => point(event.clientX - this.plot.getBoundingClientRect().left));
    this.plot.addEventListener("pointerleave", () => point(null));
    new ResizeObserver(() => this.data && this.draw(this.data)).observe(this.plot);
  }

  // series: [{name, points: [[time, value or null]]}]. gap: points further apart are not joined. format: value → text.
  // bands: [{from, to, label}] are shaded. marks: [{at, label}] are vertical lines. empty: shown without any value.
  // redFrom: this value and higher ones are bad.
  draw(data) {
    this.data = data;
    const { series, format, gap, redFrom = Infinity, empty = "No data" } = data;
    const { width, height } = this.plot.getBoundingClientRect();
    if (!width) return;
    const filled = series.some(({ points }) => points.some(([, value]) => value !== null));
    const values = valueTicks(series, height > 150 ? 4 : 3), floor = height - BOTTOM;
    const left = Math.max(46, 10 + CHAR_PX * Math.max(...values.map((value) => format(value).length))), right = width - RIGHT;
    const { x, under: parts, over } = backdrop(data, { left, right, floor });
    const y = (value) => floor - ((value - values[0]) / (values.at(-1) - values[0])) * (floor - TOP);
    if (series.some(({ points }) => points.some(([, value]) => value >= redFrom))) {
      parts.unshift(svg("rect", { class: "bad", x: left, y: TOP, width: right - left, height: y(redFrom) - TOP }));
    }
    for (const value of filled ? values : []) {
      parts.push(svg("line", { class: "grid", x1: left, x2: right, y1: y(value), y2: y(value) }), svg("text", { class: "value", x: left - 6, y: y(value) + 4 }, format(value)));
    }
    series.forEach(({ points }, place) => parts.push(svg("path", { class: `line ${style(place)}`, d: linePath(points, x, y, gap) })));
    if (!filled) parts.push(svg("text", { class: "empty", x: (left + right) / 2, y: floor / 2 + 8 }, empty));
    this.cursor = svg("line", { class: "cursor", y1: TOP, y2: floor });
    this.span = [left, right];
    this.plot.replaceChildren(...parts, ...over, this.cursor);
    this.drawLegend();
  }

  // The newest values, or those under the pointer.
  drawLegend() {
    if (!this.span) return;
    const { from, to, series, format, gap, redFrom = Infinity, empty = "No data" } = this.data, [left, right] = this.span;
    const pointing = this.pointer !== null && this.pointer >= left && this.pointer <= right;
    const at = pointing ? from + ((this.pointer - left) / (right - left)) * (to - from) : to;
    for (const end of ["x1", "x2"]) this.cursor.setAttribute(end, pointing ? this.pointer : -1);
    const shown = series.map(({ name, points }) => {
      const [when, value] = points.findLast(([time]) => time <= at) ?? [0, null];
      return value === null || at - when > gap ? [name, "–", false] : [name, format(value), value >= redFrom];
    });
    this.plot.setAttribute("aria-label", `${this.title}: ${shown.map(([name, value]) => `${name} ${value}`).join(", ") || empty}`);
    this.legend.replaceChildren(...shown.map(([name, value, isBad], place) => {
      const item = document.createElement("span"), figure = document.createElement("b"), sample = svg("svg", { class: style(place), "aria-hidden": "true" });
      sample.append(svg("line", { x1: 1, x2: 19, y1: 4, y2: 4 }));
      figure.textContent = value;
      figure.classList.toggle("bad", isBad);
      item.append(sample, `${name} `, figure);
      return item;
    }), ...(pointing && shown.length ? [`at ${clock(at)}`] : []));
  }
}

// Colour and dash pattern, so that lines which coincide, or look alike to the colour-blind, can be told apart.
const style = (place) => `c${place % COLOURS} d${place % DASHES}`;
