// The dashboard page: reads Grafana's dashboard JSON, queries Prometheus, and refreshes. The address holds the dashboard
// and the time range as it does in Grafana: /d/UID?from=now-15m&to=now, or milliseconds since 1970.
import { clock } from "/static/chart.js";
import { addPanel, element, periods } from "/static/dashboard-panels.js";

const byId = (id) => document.getElementById(id);
const REFRESH_MS = 5000, TIMEOUT_MS = 15000, POINTS_MAX = 900, ANNOTATION_POINTS_MAX = 5000, ZOOM_MS = 45000, FAILOVERS_SHOWN = 6;
const RANGES = { auto: "Automatic", "now-1m": "Last minute", "now-5m": "Last 5 minutes", "now-15m": "Last 15 minutes", "now-1h": "Last hour", "now-6h": "Last 6 hours", "now-24h": "Last 24 hours" };
const UNIT_MS = { s: 1e3, m: 6e4, h: 3.6e6, d: 8.64e7 };
let config, board, panels = [], timer, requests = new AbortController();

class Unreachable extends Error {}

async function get(path, signal) {
  let response;
  try {
    response = await fetch(path, { signal: AbortSignal.any([signal, AbortSignal.timeout(TIMEOUT_MS)]) });
  } catch { throw new Unreachable("The dashboard server is unreachable. Check that the lab is running with: outlast status"); }
  const body = await response.json().catch(() => null);
  if (response.ok && body) return body;
  if (response.status < 500) throw new Error(body?.error ?? `HTTP ${response.status}`);
  throw new Unreachable(`${body?.error ?? "Prometheus is not ready."} The page retries every 5 s. To find the cause, run: outlast doctor`);
}

// ── time ──

function moment(text, now) {
  // The dashboard's own range, without the time before a young lab was started.
  if (text === "auto") return Math.max(moment(board.time.from, now), Math.min(config.started_ms, now - UNIT_MS.m));
  const [, amount, unit] = /^now(?:-(\d+)([smhd]))?$/.exec(text) ?? [null, NaN];
  if (amount === undefined) return now;
  return unit ? now - amount * UNIT_MS[unit] : /^\d+$/.test(text) ? Number(text) : Date.parse(text);
}

function chosenRange() {
  const given = new URLSearchParams(location.search);
  return { from: given.get("from") ?? "auto", to: given.get("to") ?? board.time.to };
}

// Whole steps, so that the points do not move from one refresh to the next.
function steps(from, to, most) {
  const step = 1000 * Math.ceil((to - from) / 1000 / most);
  return { start: Math.ceil(from / step) * step, end: Math.max(Math.ceil(from / step), Math.floor(to / step)) * step, step };
}

// ── queries ──

function seriesName(template, labels) {
  if (template) return template.replace(/\{\{\s*(\w+)\s*\}\}/g, (_, label) => labels[label] ?? "").trim();
  return Object.entries(labels).map(([label, value]) => `${label}=${value}`).join(", ") || "value";
}

async function query(expr, legend, { start, end, step }, instant, signal) {
  const times = instant ? { time: end / 1000 } : { start: start / 1000, end: end / 1000, step: step / 1000 };
  const parameters = new URLSearchParams({ query: expr.replaceAll("$__interval", `${step / 1000}s`), ...times });
  const { data } = await get(`/api/v1/${instant ? "query" : "query_range"}?${parameters}`, signal);
  return data.result
    .map(({ metric, value, values }) => ({ name: seriesName(legend, metric), points: (values ?? [value]).map(([at, text]) => [at * 1000, Number.isFinite(Number(text)) ? Number(text) : null]) }))
    .sort((a, b) => a.name.localeCompare(b.name, "en", { numeric: true }));
}

// Faults last for a time and are shaded. Every other annotation is a moment.
async function annotations(from, to, signal) {
  const range = steps(from, to, ANNOTATION_POINTS_MAX), bands = [], marks = [];
  for (const annotation of board.annotations.list) {
    const lasts = annotation.name === "Faults";
    for (const { name, points } of await query(annotation.expr, lasts ? `${annotation.titleFormat} on ${annotation.textFormat}` : annotation.titleFormat, range, false, signal)) {
      for (const [start, end] of periods(points, range.step)) {
        if (lasts) bands.push({ from: start, to: end, label: name }); else marks.push({ at: start, label: name });
      }
    }
  }
  return { bands, marks: marks.sort((a, b) => a.at - b.at) };
}

async function load(from, to, signal) {
  const range = steps(from, to, POINTS_MAX), events = await annotations(from, to, signal);
  if (signal.aborted) return;
  drawFailovers(events.marks);
  await Promise.all(panels.map(async ({ panel, instant, draw, fail }) => {
    try {
      const series = (await Promise.all(panel.targets.map((target) => query(target.expr, target.legendFormat, range, instant, signal)))).flat();
      if (!signal.aborted) draw({ from, to, series, step: range.step, gap: 2 * range.step, empty: "No data in this time range", ...events });
    } catch (error) {
      if (error instanceof Unreachable) throw error;
      fail(error.message);
    }
  }));
}

async function refresh() {
  clearTimeout(timer);
  requests.abort();
  const { signal } = (requests = new AbortController()), chosen = chosenRange(), now = Date.now();
  const from = moment(chosen.from, now), to = moment(chosen.to, now);
  if (!config.prometheus) return showState("no data", config.no_prometheus);
  if (!(from < to)) return showState("no data", `Invalid time range: from=${chosen.from}, to=${chosen.to}. Choose a range from the list.`);
  try {
    if (!document.hidden) await load(from, to, signal);
    if (!signal.aborted && !document.hidden) showState(`updated ${clock(now)}`);
  } catch (error) {
    if (!signal.aborted) showState("not updating", error.message);
  }
  if (!signal.aborted && byId("refresh").checked) timer = setTimeout(refresh, REFRESH_MS);
}

// ── the page ──

function showState(status, problem = "") {
  byId("link").className = `link ${problem ? "off" : "on"}`;
  byId("link").textContent = status;
  byId("problem").hidden = !problem;
  if (byId("problem").textContent !== problem) byId("problem").textContent = problem;
  byId("panels").classList.toggle("stale", Boolean(problem));
  document.documentElement.dataset.ready = "yes";
}

function drawFailovers(marks) {
  byId("events").hidden = false;
  const key = JSON.stringify(marks);
  if (byId("failovers").dataset.key === key) return; // a button that has the focus keeps it
  byId("failovers").dataset.key = key;
  byId("failovers").replaceChildren(...marks.slice(-FAILOVERS_SHOWN).map(({ at, label }) => {
    const item = element("li", ""), button = element("button", "", `${clock(at)} ${label}`);
    button.title = "Zoom in on this event";
    button.addEventListener("click", () => go(board.uid, { from: at - ZOOM_MS, to: at + ZOOM_MS }));
    item.append(button);
    return item;
  }));
  if (!marks.length) byId("failovers").append(element("li", "muted", "No failovers in this time range"));
  if (marks.length > FAILOVERS_SHOWN) byId("failovers").prepend(element("li", "muted", `Last ${FAILOVERS_SHOWN} of ${marks.length}:`));
}

function go(uid, range) {
  history.pushState(null, "", `/d/${encodeURIComponent(uid)}?${new URLSearchParams(range)}`);
  show();
}

function drawRanges() {
  const { from, to } = chosenRange(), listed = to === "now" && from in RANGES;
  const named = (text) => (/^\d+$/.test(text) ? clock(Number(text)) : text);
  byId("range").replaceChildren(...Object.entries(RANGES).map(([value, text]) => new Option(text, value)), ...(listed ? [] : [new Option(`${named(from)} to ${named(to)}`, "")]));
  byId("range").value = listed ? from : "";
}

function show() {
  const uid = /^\/d\/([^/]+)/.exec(location.pathname)?.[1], before = board;
  const found = config.dashboards.find((one) => encodeURIComponent(one.uid) === uid);
  board = found ?? config.dashboards[0];
  delete document.documentElement.dataset.ready;
  document.title = `${board.title} · ${config.lab} · Outlast`;
  byId("boards").value = board.uid;
  byId("title").textContent = board.title;
  const note = uid && !found ? `Dashboard ${uid} was not found, so this one is shown instead.` : config.unused.includes(board.uid) ? "This lab does not run that software, so most panels are empty." : "";
  byId("about").textContent = `${board.description} ${note}`;
  if (board !== before && config.prometheus) {
    byId("panels").replaceChildren();
    panels = [];
    for (const panel of board.panels) {
      if (panel.type === "row") byId("panels").append(element("h2", "", panel.title)); else panels.push(addPanel(byId("panels"), panel));
    }
  }
  drawRanges();
  refresh();
}

async function begin() {
  try { config = await get("/api/dashboards", requests.signal); } catch (error) { showState("not updating", error.message); return; }
  byId("lab").textContent = config.lab;
  byId("reason").textContent = `This is Outlast's built-in dashboard page (${config.reason}).`;
  for (const [label, unused] of [["For this lab", false], ["For other systems", true]]) {
    const group = Object.assign(document.createElement("optgroup"), { label });
    group.append(...config.dashboards.filter(({ uid }) => config.unused.includes(uid) === unused).map(({ title, uid }) => new Option(title, uid)));
    byId("boards").append(group);
  }
  byId("boards").addEventListener("change", (event) => go(event.target.value, chosenRange()));
  byId("range").addEventListener("change", (event) => go(board.uid, { from: event.target.value, to: "now" }));
  byId("refresh").addEventListener("change", (event) => (event.target.checked ? refresh() : clearTimeout(timer)));
  document.addEventListener("visibilitychange", () => !document.hidden && byId("refresh").checked && refresh());
  addEventListener("popstate", show);
  show();
}

begin();
