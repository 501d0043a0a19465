// Line charts of the last hour. Data is only ever inserted as text or numbers, never as markup.

import { element, keyed, update } from "./elements.js";

const svg = "http://www.w3.org/2000/svg";

export function count(number) {
  return number.toLocaleString("en", { maximumFractionDigits: number < 10 ? 1 : 0 });
}

export function micros(time) {
  return time < 1000 ? `${time} µs` : time < 1e6 ? `${count(time / 1000)} ms` : `${count(time / 1e6)} s`;
}

/** A linear scale from 0 to a round number, with its grid lines. */
function linear(max) {
  const unit = 10 ** Math.floor(Math.log10(Math.max(max, 1)));
  const top = [1, 2, 5, 10].map(factor => factor * unit).find(end => end >= max);
  return { at: value => value / top, lines: [0, top / 2, top] };
}

/** A logarithmic scale, because latency spikes can be a thousand times the usual value. */
function logarithmic(values) {
  const shown = values.filter(value => value > 0);
  const first = Math.floor(Math.log10(Math.min(...shown, 1e4)));
  const last = Math.max(first + 1, Math.ceil(Math.log10(Math.max(...shown, 1))));
  const lines = Array.from({ length: last - first + 1 }, (_, i) => 10 ** (first + i));
  return { at: value => (Math.log10(value) - first) / (last - first), lines };
}

function path(kind, commands) {
  const line = document.createElementNS(svg, "path");
  line.setAttribute("class", kind);
  line.setAttribute("d", commands.join(""));
  return line;
}

/** A line through points, of which null is a gap. A point between two gaps makes no line, so it becomes a dot. */
function paths(kind, points) {
  const at = ([x, y]) => `${x} ${100 - 100 * y}`;
  const dots = points.filter((point, i) => point && !points[i - 1] && !points[i + 1]);
  return [path(kind, points.map((point, i) => point ? `${points[i - 1] ? "L" : "M"}${at(point)}` : "")),
    path(`${kind} dots`, dots.map(point => `M${at(point)}h0`))];
}

/** A chart of one or two lines, which shows the values under the pointer. */
export class Chart {
  card = element("div", "card");
  #title;
  #write;
  #isLogarithmic;
  #data;

  // From 0 at the left to 1 at the right; null while the pointer is elsewhere.
  #pointer = null;

  /**
   * @param title the heading
   * @param write formats a value
   * @param isLogarithmic whether the scale is logarithmic, on which 0 is a gap
   */
  constructor(title, write, isLogarithmic) {
    this.#title = title;
    this.#write = write;
    this.#isLogarithmic = isLogarithmic;
    this.card.addEventListener("pointermove", event => {
      const box = event.target.closest(".field")?.getBoundingClientRect();
      this.#pointer = box ? (event.clientX - box.left) / box.width : null;
      this.#draw();
    });
    this.card.addEventListener("pointerleave", () => {
      this.#pointer = null;
      this.#draw();
    });
  }

  /**
   * @param data lines: a name and the values of each, oldest first; steps: how many values fit; stepLength: seconds
   * per step; gap: how many of the oldest values are incomplete, and why; end: the time of the last value
   */
  show(data) {
    this.#data = data;
    this.#draw();
  }

  #draw() {
    const { lines, steps, stepLength, gap, end } = this.#data;
    const values = lines.flatMap(line => line.values);
    const scale = this.#isLogarithmic ? logarithmic(values) : linear(Math.max(...values, 0));
    const last = lines[0].values.length - 1;
    const xOf = i => 100 * (steps - 1 - last + i) / (steps - 1);
    const kindOf = number => number === 0 ? "first" : "second";
    const isMissing = value => this.#isLogarithmic && value === 0;

    const drawing = document.createElementNS(svg, "svg");
    drawing.setAttribute("viewBox", "0 0 100 100");
    drawing.setAttribute("preserveAspectRatio", "none");
    drawing.setAttribute("role", "img");
    drawing.setAttribute("aria-label", this.#title);
    drawing.append(path("grid", scale.lines.map(value => `M0 ${100 - 100 * scale.at(value)}H100`)),
      ...lines.flatMap((line, number) =>
        paths(kindOf(number), line.values.map((value, i) => isMissing(value) ? null : [xOf(i), scale.at(value)]))));

    const field = element("div", "field", drawing);
    if (gap.steps > 0) {
      const hatching = keyed("gap", element("div", "gap"));
      hatching.style.left = `${xOf(0)}%`;
      hatching.style.right = `${100 - xOf(gap.steps)}%`;
      field.prepend(hatching);
    }

    const pointed = this.#pointer === null ? -1 : Math.round(this.#pointer * (steps - 1)) - (steps - 1 - last);
    const i = pointed >= 0 && pointed <= last ? pointed : last;
    if (i === pointed) {
      const mark = element("div", "mark");
      mark.style.left = `${xOf(i)}%`;
      field.append(mark);
    }

    const ago = Math.round((last - i) * stepLength / 60);
    const time = i === last ? end : ago === 0 ? "less than a minute ago" : `${ago} min ago`;
    const read = element("div", "read", ...lines.map((line, number) => element("span", kindOf(number),
      `${line.name} ${isMissing(line.values[i]) ? "–" : this.#write(line.values[i])}`)),
      element("span", "quiet", time));
    const labels = element("div", "scale", ...scale.lines.map(value => {
      const label = element("span", "", this.#write(value));
      label.style.bottom = `${100 * scale.at(value)}%`;
      return label;
    }));
    const minutes = Math.round(steps * stepLength / 60);
    update(this.card, [element("h3", "", this.#title), read, element("div", "chart", labels, field,
      element("div", "times", element("span", "", `${minutes} min ago`), element("span", "", end))),
    ...(gap.steps > 0 ? [element("small", "", gap.reason)] : [])]);
  }
}
