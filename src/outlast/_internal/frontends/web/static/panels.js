// The live page's charts, redrawn once a second.
import { Chart, bytes, count, seconds } from "/static/chart.js";

const KEPT_MS = 900_000, SHOWN_MIN_MS = 60_000, GAP_MS = 5000;

const sum = (point, field) => (Object.keys(point.nodes).length ? Object.values(point.nodes).reduce((total, node) => total + node[field], 0) : null);
const each = (field) => (point) => Object.fromEntries(Object.entries(point.nodes).map(([name, node]) => [name, node[field]]));
const load = (point, field, scale = 1) => (point.run?.phase === "load" && point.run[field] !== null ? point.run[field] * scale : null);
const IDLE = "Shown while a drill is running";

const PANELS = [
  { title: "Throughput", unit: "per second", format: count, lines: (point) => ({ "workload operations": load(point, "rate_per_s"), "write transactions": sum(point, "write_transactions") }) },
  { title: "Downtime", unit: "seen by the workload", empty: IDLE, format: seconds, lines: (point) => ({ current: load(point, "outage_s"), longest: point.run?.elapsed_s ? point.run.outage_worst_s : null }) },
  { title: "Latency", unit: "of successful operations", empty: IDLE, format: seconds, lines: (point) => ({ p50: load(point, "p50_ms", 1e-3), p99: load(point, "p99_ms", 1e-3) }) },
  { title: "Replay lag", unit: "per standby", format: bytes, sorted: true, lines: (point) => point.lag },
  { title: "Connections", unit: "per node", format: count, sorted: true, lines: each("connections") },
  { title: "Active queries", unit: "all nodes", format: count, lines: (point) => ({ reading: sum(point, "reading"), writing: sum(point, "writing") }) },
  { title: "Inserts", unit: "rows per second", format: count, sorted: true, lines: each("inserts") },
  { title: "Sequential scans", unit: "per second", format: count, sorted: true, lines: each("scans") },
  { title: "Rows read", unit: "per second", format: count, lines: (point) => ({ read: sum(point, "rows_read") }) },
  { title: "Rows written", unit: "per second", format: count, lines: (point) => ({ written: sum(point, "rows_written") }) },
];

// A run records when its faults began and ended. Faults that were injected by hand are seen once a second.
function faultBands(points) {
  const runs = new Map(), bands = [];
  let open = null;
  for (const { run, faults, at_ms } of points) {
    if (run?.phase === "load") runs.set(run.run, run);
    if (!faults?.length || run) open = null;
    else if (open) open.to = at_ms;
    else bands.push(open = { from: at_ms, to: at_ms, label: faults.join("; ") });
  }
  for (const run of runs.values()) {
    const at = (second) => run.at_ms + (second - run.elapsed_s) * 1000;
    for (const fault of run.faults) bands.push({ from: at(fault.start_s ?? fault.at_s), to: at(fault.end_s ?? fault.healed_s ?? run.elapsed_s), label: `${fault.fault} on ${fault.targets.join(", ")}` });
  }
  return bands;
}

export class Panels {
  // range: a select whose value is the time to show in seconds, or "" for all that there is.
  constructor(holder, range) {
    this.points = [];
    this.range = range;
    this.panels = PANELS.map((panel) => {
      const card = document.createElement("section"), title = document.createElement("h2"), unit = document.createElement("span");
      card.className = "card panel";
      unit.textContent = panel.unit;
      title.append(panel.title, unit);
      card.append(title);
      holder.append(card);
      return { ...panel, chart: new Chart(card, `${panel.title}, ${panel.unit}`) };
    });
    range.addEventListener("change", () => this.draw());
  }

  reset(points) { this.points = points; this.draw(); }

  add(point) {
    this.points.push(point);
    while (point.at_ms - this.points[0].at_ms > KEPT_MS) this.points.shift();
    if (!document.hidden) this.draw();
  }

  draw() {
    const to = Math.max(Date.now() - GAP_MS / 2, this.points.at(-1)?.at_ms ?? 0);
    const from = to - (this.range.value * 1000 || Math.max(SHOWN_MIN_MS, to - (this.points[0]?.at_ms ?? to)));
    const points = this.points.filter((point) => point.at_ms >= from), bands = faultBands(this.points);
    for (const { chart, lines, sorted, format, empty = "No data yet" } of this.panels) {
      const rows = points.map(lines), names = [...new Set(rows.flatMap(Object.keys))];
      if (sorted) names.sort((a, b) => a.localeCompare(b, "en", { numeric: true }));
      const series = names.map((name) => ({ name, points: rows.map((row, place) => [points[place].at_ms, row[name] ?? null]) }));
      chart.draw({ from, to, series, format, bands, empty, gap: GAP_MS });
    }
  }
}
