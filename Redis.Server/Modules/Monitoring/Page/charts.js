// Line charts of the last hour. Data is only ever inserted as text or numbers, never as markup.

const svg = "http://www.w3.org/2000/svg";

/** An element with a class and children; a child that is a string becomes text. */
export function element(name, kind = "", ...children) {
  const made = document.createElement(name);
  if (kind)
    made.className = kind;
  made.append(...children);
  return made;
}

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

function path(kind, points) {
  const line = document.createElementNS(svg, "path");
  line.setAttribute("class", kind);
  line.setAttribute("d", points.map(([x, y], i) =>
    `${i === 0 || points[i - 1][1] === null || y === null ? "M" : "L"}${x} ${100 - 100 * (y ?? 0)}`).join(""));
  return line;
}

/**
 * A chart of one or two lines.
 * @param title the heading
 * @param lines a name and the values of each line, oldest first; on a logarithmic scale 0 is a gap
 * @param options the number of steps, seconds per step, a value formatter, and whether the scale is logarithmic
 */
export function chart(title, lines, { steps, stepLength, write, isLogarithmic }) {
  const values = lines.flatMap(line => line.values);
  const scale = isLogarithmic ? logarithmic(values) : linear(Math.max(...values, 0));
  const drawing = document.createElementNS(svg, "svg");
  drawing.setAttribute("viewBox", "0 0 100 100");
  drawing.setAttribute("preserveAspectRatio", "none");
  drawing.setAttribute("role", "img");
  drawing.setAttribute("aria-label", title);
  drawing.append(...scale.lines.map(value => path("grid", [[0, scale.at(value)], [100, scale.at(value)]])));
  const xOf = (i, length) => 100 * (steps - length + i) / (steps - 1);
  lines.forEach((line, number) => drawing.append(path(number === 0 ? "first" : "second", line.values.map((value, i) =>
    [xOf(i, line.values.length), isLogarithmic && value === 0 ? null : scale.at(value)]))));

  const read = element("div", "read");
  const field = element("div", "field", drawing);
  const mark = element("div", "mark");
  const tell = i => {
    const length = lines[0].values.length;
    const ago = Math.round((length - 1 - i) * stepLength / 60);
    read.replaceChildren(...lines.map((line, number) => element("span", number === 0 ? "first" : "second",
      `${line.name} ${isLogarithmic && !line.values[i] ? "–" : write(line.values[i] ?? 0)}`)),
      element("span", "quiet", i === length - 1 ? "now" : ago === 0 ? "less than a minute ago" : `${ago} min ago`));
  };
  const last = lines[0].values.length - 1;
  tell(last);
  field.addEventListener("pointermove", event => {
    const box = field.getBoundingClientRect();
    const i = Math.round((event.clientX - box.left) / box.width * (steps - 1)) - (steps - 1 - last);
    if (i < 0 || i > last)
      return;
    mark.style.left = `${xOf(i, last + 1)}%`;
    field.append(mark);
    tell(i);
  });
  field.addEventListener("pointerleave", () => {
    mark.remove();
    tell(last);
  });

  const labels = element("div", "scale", ...scale.lines.map(value => {
    const label = element("span", "", write(value));
    label.style.bottom = `${100 * scale.at(value)}%`;
    return label;
  }));
  const minutes = Math.round(steps * stepLength / 60);
  return element("div", "card", element("h3", "", title), read, element("div", "chart", labels, field,
    element("div", "times", element("span", "", `${minutes} min ago`), element("span", "", "now"))));
}
