// How many calls there were by method, and how long they took, from the counts that a node keeps since its start.

import { $, duration, figure, h, list, s, text, attribute, whole } from "./dom.js";

// How far the page looks back, in milliseconds.
const WINDOW = 60_000;

// The time within which a share of the calls was answered, in milliseconds. `classes` counts calls by the bounds of their times.
export function within(share, classes, bounds) {
  const all = classes.reduce((sum, count) => sum + count, 0);
  let left = share * all;
  for (let i = 0; i < classes.length; i++) {
    if (left <= classes[i] && classes[i]) {
      const [low, high] = [bounds[i - 1] ?? 0, bounds[i] ?? bounds.at(-1)];
      return (low + ((high - low) * left) / classes[i]) / 1000;
    }
    left -= classes[i];
  }
  return NaN;
}

const added = (a, b) => a.map((count, i) => count + b[i]);
const less = (a, b) => (b ? a.map((count, i) => count - b[i]) : a);

export class Meters {
  constructor(panel) {
    this.body = $("tbody", panel);
    this.clear();
  }

  clear() {
    this.samples = [];
  }

  take({ bounds, methods }) {
    const now = performance.now();
    const name = ({ service, method, group }) => `${service}.${method} ${group ? "group" : ""}`;
    const counts = new Map(methods.map((method) => [name(method), method]));
    // counts fall only when the node has restarted
    const hasFallen = ([name, { calls, errors }]) => !counts.has(name) || counts.get(name).calls < calls || counts.get(name).errors < errors;
    if ([...(this.samples.at(-1)?.counts ?? [])].some(hasFallen)) this.clear();
    this.samples.push({ now, counts });
    while (this.samples.length > 2 && now - this.samples[1].now > WINDOW) this.samples.shift();
    const [first] = this.samples;
    const seconds = (now - first.now) / 1000;
    const rows = methods.map((method) => {
      // a method that was not there before had no calls
      const before = first.counts.get(name(method)) ?? (first.now === now ? method : undefined);
      const calls = method.calls - (before?.calls ?? 0);
      const errors = method.errors - (before?.errors ?? 0);
      return { ...method, name: name(method), recent: calls, failed: errors, times: less(method.classes, before?.classes) };
    });
    this.draw(rows, bounds, seconds);
    const none = bounds.map(() => 0).concat(0);
    const times = rows.reduce((sum, row) => added(sum, row.times), none);
    const total = (key) => rows.reduce((sum, row) => sum + row[key], 0) / (seconds || 1);
    return { rate: total("recent"), errors: total("failed"), median: within(0.5, times, bounds), tail: within(0.99, times, bounds) };
  }

  draw(rows, bounds, seconds) {
    const make = ({ service, method, group }) => {
      const of = group ? h("span", { class: "note" }, " of a group") : undefined;
      const cell = (name) => h("td", { class: name });
      const times = s("svg", { class: "times", viewBox: "0 0 102 14" }, s("path"));
      return h("tr", {}, h("td", {}, `${service}.${method}`, of), ...["n", "n", "n", "n"].map(cell), h("td", {}, times), cell("n still"));
    };
    list(this.body, rows, ({ name }) => name, make, (row, { recent, failed, times, calls }) => {
      const [, rate, errors, median, tail, shape, all] = row.children;
      text(rate, figure(recent / (seconds || 1)));
      text(errors, String(failed));
      attribute(errors, "class", failed ? "n bad" : "n still");
      text(median, duration(within(0.5, times, bounds)));
      text(tail, duration(within(0.99, times, bounds)));
      attribute(rate, "class", recent ? "n" : "n still");
      const most = Math.max(...times, 1);
      const bar = (count, i) => {
        const height = count ? Math.max(1.5, (13 * count) / most) : 0.5;
        return `M${6 * i} 14v${-height.toFixed(1)}h5v${height.toFixed(1)}z`;
      };
      attribute(shape.firstChild.firstChild, "d", times.map(bar).join(""));
      text(all, whole(calls));
    });
  }
}
