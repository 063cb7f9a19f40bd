// Who sees whom: a row for each node, with what it says of every other one. Where nodes agree there is almost nothing to see.

import { $, attribute, frame, text } from "./dom.js";

// How each state is drawn. Any other one is left empty.
const COLOURS = { alive: "--quiet", suspect: "--warn", failed: "--bad", expelled: "--bad", left: "--muted", unreachable: "--muted" };
const name = (state) => state ?? "unknown";

export class Matrix {
  constructor(panel) {
    this.canvas = $("canvas", panel);
    this.views = new Map();
    // Each view as text. Most are the same, and are looked at once.
    this.said = new Map();
    this.canvas.addEventListener("pointermove", (event) => this.point(event));
    this.canvas.addEventListener("pointerleave", () => text($("#cell"), ""));
    new ResizeObserver(() => this.draw()).observe(this.canvas.parentElement);
  }

  // Takes the nodes that are shown, in order. Views of others are forgotten.
  nodes(sids) {
    if (sids.join() === this.sids?.join()) return;
    this.sids = sids;
    for (const sid of this.views.keys()) if (!sids.includes(sid)) this.views.delete(sid);
    this.draw();
  }

  // Takes what a node says of all others, by SID, or undefined if it does not answer.
  view(sid, states) {
    const said = JSON.stringify(states);
    if (this.views.has(sid) && this.said.get(sid) === said) return;
    this.views.set(sid, states);
    this.said.set(sid, said);
    // the answers of many nodes come one after another
    this.soon ??= setTimeout(() => frame().then(() => this.draw()), 200);
  }

  // What most nodes say of each one.
  opinions() {
    const different = new Map();
    for (const [viewer, view] of this.views) {
      if (!view) continue;
      const said = this.said.get(viewer);
      if (different.has(said)) different.get(said).count++;
      else different.set(said, { view, count: 1 });
    }
    return this.sids.map((sid) => {
      const counts = {};
      for (const { view, count } of different.values()) counts[view[sid]] = (counts[view[sid]] ?? 0) + count;
      return Object.entries(counts).sort((a, b) => b[1] - a[1])[0]?.[0];
    });
  }

  draw() {
    clearTimeout(this.soon);
    this.soon = undefined;
    const { canvas, sids } = this;
    if (!sids?.length) return;
    const width = canvas.parentElement.clientWidth;
    const labelled = sids.length <= 32;
    const margin = labelled ? 44 : 0;
    const cell = (this.cell = Math.max(3, Math.min(24, Math.floor((width - margin) / sids.length))));
    this.margin = margin;
    const size = margin + cell * sids.length;
    const scale = devicePixelRatio || 1;
    [canvas.width, canvas.height] = [size * scale, size * scale];
    [canvas.style.width, canvas.style.height] = [`${size}px`, `${size}px`];
    const pen = canvas.getContext("2d");
    const style = getComputedStyle(canvas);
    const colour = (name) => style.getPropertyValue(name).trim();
    const colours = Object.fromEntries(Object.entries(COLOURS).map(([state, name]) => [state, colour(name)]));
    pen.scale(scale, scale);
    pen.font = `11px ${style.fontFamily}`;
    pen.textBaseline = "middle";
    const gap = cell > 6 ? 1 : 0;
    const opinions = this.opinions();
    const odd = [];
    // small cells have no gaps, and most of a row looks the same
    const unusual = new Map();
    const columns = (viewer, view) => {
      const said = gap ? "" : this.said.get(viewer);
      const is = (_, column) => gap || view[sids[column]] !== "alive" || opinions[column] !== "alive";
      if (!unusual.has(said)) unusual.set(said, [...sids.keys()].filter(is));
      return unusual.get(said);
    };
    sids.forEach((viewer, row) => {
      const view = this.views.get(viewer);
      if (labelled) {
        pen.fillStyle = colour("--muted");
        pen.fillText(viewer, 0, margin + (row + 0.5) * cell);
        pen.save();
        pen.translate(margin + (row + 0.5) * cell, margin - 6);
        pen.rotate(-Math.PI / 2);
        pen.fillText(viewer, 0, 0);
        pen.restore();
      }
      if (!view) return;
      const y = margin + row * cell;
      if (!gap) {
        pen.fillStyle = colours.alive;
        pen.fillRect(margin, y, sids.length * cell, cell);
      }
      for (const column of columns(viewer, view)) {
        const x = margin + column * cell;
        const seen = sids[column];
        const state = view[seen];
        if (viewer === seen) continue;
        const differs = state !== opinions[column];
        if (differs) odd.push([viewer, seen, state, opinions[column]]);
        pen.fillStyle = colours[state] ?? colour("--ground");
        pen.fillRect(x, y, cell - gap, cell - gap);
        if (differs) {
          pen.strokeStyle = colour("--ink");
          pen.lineWidth = cell > 8 ? 2 : 1;
          pen.strokeRect(x + 1, y + 1, cell - gap - 2, cell - gap - 2);
        }
      }
    });
    this.say(odd);
  }

  say(odd) {
    const answered = [...this.views.values()].filter(Boolean).length;
    let summary = `${answered} of ${this.sids.length} nodes asked so far`;
    if (odd.length) {
      const [viewer, seen, state, usual] = odd[0];
      const others = odd.length > 1 ? `, and ${odd.length - 1} more` : "";
      summary = `Disagreement: ${viewer} sees ${seen} as ${name(state)}, most others as ${name(usual)}${others}`;
    } else if (this.views.size >= this.sids.length) {
      summary = answered === this.sids.length ? `All ${answered} nodes agree` : `The ${answered} nodes that answer agree`;
      if (answered < 2) summary = answered ? (this.sids.length > 1 ? "Only one node answers" : "There is only one node") : "No node answers";
    }
    text($("#agreement"), summary);
    attribute($("#agreement"), "class", odd.length ? "warn" : "");
    attribute(this.canvas, "aria-label", summary);
  }

  point(event) {
    const place = (offset) => this.sids[Math.floor((offset - this.margin) / this.cell)];
    const [seen, viewer] = [place(event.offsetX), place(event.offsetY)];
    if (!seen || !viewer || seen === viewer) return text($("#cell"), "");
    const view = this.views.get(viewer);
    text($("#cell"), view ? `${viewer} sees ${seen} as ${name(view[seen])}` : `${viewer} does not answer`);
  }
}
