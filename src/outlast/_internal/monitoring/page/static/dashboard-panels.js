// Draws the panels of Grafana's dashboard JSON: time series, stat, state timeline and table.
import { CHAR_PX, Chart, backdrop, bytes, clock, count, seconds, svg } from "/static/chart.js";

const perSecond = (format) => (value) => `${format(value)}/s`;
const UNITS = { bytes, s: seconds, ops: perSecond(count), cps: perSecond(count), Bps: perSecond(bytes), percentunit: (value) => `${count(value * 100)}%` };
const ROW_PX = 21, BAR_PX = 17;

export function element(tag, className, text = "") {
  return Object.assign(document.createElement(tag), { className, textContent: text });
}

// A value's name and colour, if the panel maps it.
const mapped = (panel, value) => (panel.fieldConfig?.defaults?.mappings ?? []).map((mapping) => mapping.options?.[value]).find(Boolean);

const thresholds = (panel) => panel.fieldConfig?.defaults?.thresholds?.steps ?? [];

// As in Grafana, a mapping comes first, and then the highest threshold that the value reaches.
const colorOf = (panel, value) => (mapped(panel, value) ?? thresholds(panel).findLast((step) => value >= (step.value ?? -Infinity)))?.color ?? "";

function timeSeries(card, panel, format) {
  const chart = new Chart(card, panel.title);
  const redFrom = thresholds(panel).find(({ color }) => color === "red")?.value;
  return (data) => chart.draw({ ...data, format, redFrom });
}

function stat(card, panel, format) {
  const holder = element("div", "");
  card.classList.add("stat");
  card.querySelector("h3").after(holder);
  return ({ series }) => {
    const texts = series.map(({ name, points }) => {
      const value = points.at(-1)[1], text = value === null ? "–" : mapped(panel, value)?.text ?? format(value);
      return panel.options?.textMode === "name" ? name : series.length > 1 ? `${name}: ${text}` : text;
    });
    holder.replaceChildren(...texts.map((text) => element("p", text.length > 10 ? "figure words" : "figure", text)));
    const colors = series.map(({ points }) => colorOf(panel, points.at(-1)[1]));
    card.dataset.color = colors.includes("red") ? "red" : colors[0] ?? "";
    if (!texts.length) holder.append(element("p", "figure words none", "No data"));
  };
}

// Joins the points of a series into [from, to, value] for as long as its value stays the same.
export function periods(points, step) {
  const found = [];
  for (const [at, value] of points) {
    const last = found.at(-1);
    if (last && last[2] === value && at <= last[1]) last[1] = at + step;
    else if (value !== null) found.push([at, at + step, value]);
  }
  return found;
}

function stateTimeline(card, panel, format) {
  const plot = svg("svg", { class: "chart states", role: "img", "aria-label": panel.title }), legend = element("p", "legend");
  const state = (value) => ({ text: format(value), color: "blue", ...mapped(panel, value) });
  let shown = null, drawnWidth = 0;
  card.append(plot, legend);
  const draw = (data) => {
    shown = data;
    const width = (drawnWidth = plot.getBoundingClientRect().width), floor = 8 + (data.series.length || 2) * ROW_PX;
    const longest = Math.max(0, ...data.series.map(({ name }) => name.length));
    const nameChars = Math.min(longest, Math.floor(width / 2.5 / CHAR_PX)), left = nameChars * CHAR_PX + 8;
    const { x, under, over } = backdrop(data, { left, right: width - 6, floor }), seen = new Map(), parts = [];
    data.series.forEach(({ name, points }, row) => {
      const y = 8 + (row + 1) * ROW_PX - BAR_PX - 4;
      const label = name.length > nameChars ? `…${name.slice(1 - nameChars)}` : name; // nodes' names differ at the end
      parts.push(svg("text", { class: "name", x: 0, y: y + BAR_PX - 4 }, label));
      under.unshift(svg("rect", { class: "track", x: left, y, width: width - 6 - left, height: BAR_PX }));
      for (const [from, to, value] of periods(points, data.step)) {
        const { text, color } = state(value), bar = svg("rect", { class: `state ${color}`, x: x(from), y, width: Math.max(1, x(to) - x(from)), height: BAR_PX });
        bar.append(svg("title", {}, `${name}: ${text}, ${clock(from)} to ${clock(to)}`));
        seen.set(color, new Set(seen.get(color)).add(text));
        parts.push(bar);
        if (x(to) - x(from) > text.length * CHAR_PX + 8) parts.push(svg("text", { class: "inside", x: x(from) + 4, y: y + BAR_PX - 5 }, text));
      }
    });
    if (!data.series.length) parts.push(svg("text", { class: "empty", x: width / 2, y: floor / 2 + 8 }, data.empty));
    plot.setAttribute("height", floor + 20);
    plot.setAttribute("aria-label", `${panel.title}: ${data.series.map(({ name, points }) => `${name} ${state(points.at(-1)[1] ?? 0).text}`).join(", ") || data.empty}`);
    plot.replaceChildren(...under, ...over, ...parts); // a mark on top would hide a short outage
    legend.replaceChildren(...[...seen].map(([color, texts]) => {
      const item = element("span", "", [...texts].join(", "));
      item.prepend(element("i", `swatch ${color}`));
      return item;
    }));
  };
  new ResizeObserver(() => shown && plot.getBoundingClientRect().width !== drawnWidth && requestAnimationFrame(() => draw(shown))).observe(card);
  return draw;
}

const KINDS = { timeseries: timeSeries, stat, table: stat, "state-timeline": stateTimeline };

// Adds a panel to the page. Returns {panel, instant, draw(data), fail(message)}; instant: it needs only the newest values.
export function addPanel(holder, panel) {
  const card = element("section", "card panel"), error = element("p", "error"), kind = KINDS[panel.type] ?? timeSeries;
  card.style.setProperty("--span", panel.gridPos.w);
  card.append(element("h3", "", panel.title), element("p", "about", panel.description), error);
  holder.append(card);
  const draw = kind(card, panel, UNITS[panel.fieldConfig?.defaults?.unit] ?? count);
  return {
    panel,
    instant: kind === stat,
    draw(data) { error.textContent = ""; draw(data); },
    fail(message) { error.textContent = `The query failed: ${message}`; },
  };
}
