// Draws the elements with `data-series`. The server sends only the current value and its time; the history belongs to this tab.

/** The time that a chart shows. */
const WINDOW_MS = 120_000;
/** A rate is the mean of at least this time if there are enough samples, so that it does not jump. */
const RATE_MS = 4000;
const SVG = "http://www.w3.org/2000/svg";

/** @typedef {[time: number, value: number]} Sample */

/** @returns {Map<string, Sample[]>} */
function load() {
  try {
    return new Map(JSON.parse(sessionStorage.getItem("series") ?? "[]"));
  } catch {
    return new Map();
  }
}

// An action such as the move of a group changes counters in one step, which is no rate.
/** @type {Map<string, Sample[]>} */
const history = document.getElementById("notice") ? new Map() : load();

function save() {
  try {
    sessionStorage.setItem("series", JSON.stringify([...history]));
  } catch {
    // The charts then start again on the next page.
  }
}

/**
 * The growth of a counter in a second, at each sample except the first.
 * @param {Sample[]} samples
 * @returns {Sample[]}
 */
function rates(samples) {
  return samples.slice(1).map(([time, value]) => {
    const [since, before] = samples.findLast(([earlier]) => earlier <= time - RATE_MS) ?? samples[0];
    // A counter falls when a stream is deleted, or when a group is moved back.
    return [time, (Math.max(0, value - before) * 1000) / (time - since)];
  });
}

/** @param {number} rate */
function formatRate(rate) {
  return `${rate.toLocaleString("en-US", { maximumFractionDigits: rate < 10 ? 1 : 0 })}/s`;
}

/**
 * @param {string} name
 * @param {Record<string, string>} attributes
 */
function shape(name, attributes) {
  const element = document.createElementNS(SVG, name);
  for (const [key, value] of Object.entries(attributes)) element.setAttribute(key, value);
  return element;
}

/**
 * A line above 0. The room above its highest value keeps a constant from looking like a limit.
 * @param {Sample[]} points
 */
function chart(points) {
  const svg = shape("svg", { viewBox: "0 0 100 30", preserveAspectRatio: "none", "aria-hidden": "true" });
  if (points.length < 2) return svg;
  const [start, end] = [points[0][0], points[points.length - 1][0]];
  const top = 1.3 * Math.max(1, ...points.map(([, value]) => value));
  const line = points.map(([time, value]) => `${((time - start) / (end - start)) * 100},${29 - (value / top) * 29}`).join(" ");
  svg.append(shape("polygon", { points: `0,30 ${line} 100,30` }), shape("polyline", { points: line }));
  return svg;
}

function draw() {
  let newest = 0;
  for (const element of /** @type {NodeListOf<HTMLElement>} */ (document.querySelectorAll("[data-series]"))) {
    const { series = "", rate } = element.dataset;
    const [time, value] = [Number(element.dataset.time), Number(element.dataset.value)];
    const samples = (history.get(series) ?? []).filter(([earlier]) => time - WINDOW_MS <= earlier);
    // The server may repeat a report, and a quick change of pages would give a rate from a few milliseconds.
    if (samples.every(([earlier]) => earlier + 500 < time)) samples.push([time, value]);
    history.set(series, samples);
    newest = Math.max(newest, time);
    const points = rate === undefined ? samples : rates(samples);
    const current = points.at(-1);
    const label = Object.assign(document.createElement("span"), { textContent: current ? formatRate(current[1]) : "…" });
    element.replaceChildren(...(rate === undefined ? [] : [label]), chart(points));
  }
  for (const [series, samples] of history) if (samples.every(([time]) => time < newest - WINDOW_MS)) history.delete(series);
}

draw();
addEventListener("update", draw);
addEventListener("pagehide", save);
