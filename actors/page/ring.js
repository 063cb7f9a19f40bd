// The members of a group on a circle, in the order of their ids. That is the order in which nodes watch their neighbours and pass
// messages on. A message is drawn as lines from the node that told to the node that heard.

import { attribute, list, s, text } from "./dom.js";

const SIZE = 640;
const CENTRE = SIZE / 2;

// The shape says the same as the colour. "Alive" is quiet, because it is the usual state.
const SHAPES = {
  alive: "M-5 0a5 5 0 1 0 10 0a5 5 0 1 0-10 0Z",
  suspect: "M0-7.5L7.5 6H-7.5Z",
  failed: "M-5.5-5.5L5.5 5.5M5.5-5.5L-5.5 5.5",
  left: "M-4 0a4 4 0 1 0 8 0a4 4 0 1 0-8 0Z",
  unreachable: "M-5-5H5V5H-5Z",
};
SHAPES.expelled = SHAPES.failed;
SHAPES.pending = SHAPES.unreachable;

// The least height of a label on the screen, in pixels.
const LABEL = 11;

const rounded = (number) => Math.round(number * 10) / 10;

export class Ring {
  constructor(svg, pick) {
    attribute(svg, "viewBox", `0 0 ${SIZE} ${SIZE}`);
    this.svg = svg;
    this.places = new Map();
    this.guide = s("circle", { class: "guide", cx: CENTRE, cy: CENTRE });
    this.lines = s("g", { class: "lines" });
    this.dots = s("g", { class: "dots" });
    this.origin = s("g", { class: "origin", transform: `translate(${CENTRE} ${CENTRE})` });
    this.zones = s("g", { class: "zones" });
    const head = { id: "arrow", viewBox: "0 0 9 8", refX: 16, refY: 4, markerWidth: 9, markerHeight: 8, markerUnits: "userSpaceOnUse", orient: "auto" };
    svg.replaceChildren(s("marker", head, s("path", { d: "M0 0L9 4L0 8Z" })), this.guide, this.zones, this.lines, this.origin, this.dots);
    svg.addEventListener("click", (event) => {
      const node = event.target.closest("[data-sid]");
      if (node) pick(node.dataset.sid);
    });
    this.told = [];
    this.drawn = [];
    this.scale = 1;
    new ResizeObserver(([{ contentRect: { width, height } }]) => {
      this.scale = Math.min(width, height) / SIZE || 1;
      this.fitLabels();
    }).observe(svg);
  }

  // Keeps the labels legible in a small ring, and leaves out those that would overlap.
  fitLabels() {
    this.svg.style.setProperty("--label", `${Math.max(12, LABEL / this.scale)}px`);
    const dots = [...this.dots.children];
    const every = Math.ceil((LABEL * dots.length) / (2 * Math.PI * 262 * this.scale));
    dots.forEach((dot, index) => {
      const isHidden = index % every > 0 || (index > 0 && dots.length - index < every);
      if (isHidden !== Boolean(dot.isUnlabelled)) dot.children[2].classList.toggle("crowded", (dot.isUnlabelled = isHidden));
    });
  }

  // Draws the members: {sid, zone, state, title, here}. Those of a zone follow each other, and get a band.
  members(members) {
    const now = JSON.stringify(members);
    if (this.shown === now) return;
    this.shown = now;
    const count = members.length;
    const radius = count > 28 ? 264 : 262;
    attribute(this.guide, "r", radius);
    const turned = count > 28;
    this.svg.classList.toggle("few", !turned);
    const zones = members.some(({ zone }) => zone) ? [...new Set(members.map(({ zone }) => zone))] : [];
    const gap = Math.max(1, count / 50);
    const point = (angle, radius) => ({ angle, x: CENTRE + radius * Math.cos(angle), y: CENTRE + radius * Math.sin(angle) });
    this.places.clear();
    members.forEach((member, index) => {
      const place = index + gap * Math.max(0, zones.indexOf(member.zone));
      this.places.set(member.sid, point((2 * Math.PI * place) / (count + gap * zones.length) - Math.PI / 2, radius));
    });
    const band = (zone) => {
      const own = members.filter((member) => member.zone === zone);
      const [a, b] = [own[0], own.at(-1)].map(({ sid }) => this.places.get(sid));
      const { x, y } = point((a.angle + b.angle) / 2, radius - 60);
      const arc = `M${rounded(a.x)} ${rounded(a.y)}A${radius} ${radius} 0 ${+(b.angle - a.angle > Math.PI)} 1 ${rounded(b.x + 0.1)} ${rounded(b.y)}`;
      return [s("path", { d: arc }), s("text", { x: rounded(x), y: rounded(y + 5) }, zone || "no zone")];
    };
    this.zones.replaceChildren(...zones.flatMap(band));
    const make = (member) =>
      s("g", { "data-sid": member.sid }, s("circle", { class: "halo", r: 10 }), s("path"), s("text"), s("title"));
    list(this.dots, members, (member) => member.sid, make, (dot, { sid, state, title, here }) => {
      const { angle, x, y } = this.places.get(sid);
      const [, shape, label, hint] = dot.children;
      attribute(dot, "transform", `translate(${rounded(x)} ${rounded(y)})`);
      attribute(dot, "class", `node ${state}${here ? " here" : ""}${dot.classList.contains("heard") ? " heard" : ""}`);
      attribute(shape, "d", SHAPES[state] ?? SHAPES.alive);
      const [cos, sin] = [Math.cos(angle), Math.sin(angle)];
      const flipped = cos < -0.001;
      if (turned) {
        const degrees = (angle * 180) / Math.PI + (flipped ? 180 : 0);
        attribute(label, "transform", `rotate(${rounded(degrees)}) translate(${flipped ? -14 : 14} 3.5)`);
        attribute(label, "text-anchor", flipped ? "end" : "start");
      } else {
        attribute(label, "transform", `translate(${rounded(15 * cos)} ${rounded(17 * sin + 4)})`);
        attribute(label, "text-anchor", Math.abs(cos) < 0.25 ? "middle" : flipped ? "end" : "start");
      }
      text(label, sid);
      text(hint, title);
    });
    const layout = members.map(({ sid, zone }) => `${sid} ${zone}`).join();
    if (layout === this.layout) return;
    this.layout = layout;
    this.fitLabels();
    // the lines follow the nodes to their new places
    const { time } = this;
    if (this.whole?.length) this.message(this.whole);
    this.at(time);
  }

  // Takes how a message travelled: {sid, from, start, end}, with times in milliseconds since it was sent.
  message(told) {
    this.whole = told;
    this.told = told.filter(({ sid }) => this.places.has(sid));
    this.drawn = [];
    // An origin that is no member stands in the middle.
    const outsider = this.told.find(({ from, hop }) => hop === 1 && from && !this.places.has(from))?.from;
    this.origin.replaceChildren(...(outsider ? [s("path", { d: SHAPES.alive }), s("title", {}, `${outsider} sent it, and is no member`)] : []));
    this.lines.replaceChildren(
      ...this.told.map(({ sid, from }) => {
        const [a, b] = [this.places.get(from), this.places.get(sid)];
        if (from && from === outsider) return s("path", { pathLength: 1, d: `M${CENTRE} ${CENTRE}L${rounded(b.x)} ${rounded(b.y)}` });
        if (!a || a === b) return s("path");
        const apart = Math.abs(Math.atan2(Math.sin(a.angle - b.angle), Math.cos(a.angle - b.angle))) / Math.PI;
        const pull = 0.9 - 0.75 * apart;
        const [x, y] = [a.x + b.x, a.y + b.y].map((sum) => rounded(CENTRE + (sum / 2 - CENTRE) * pull));
        return s("path", { pathLength: 1, d: `M${rounded(a.x)} ${rounded(a.y)}Q${x} ${y} ${rounded(b.x)} ${rounded(b.y)}` });
      }),
    );
    const heard = new Set(this.told.map(({ sid }) => sid));
    for (const dot of this.dots.children) if (!heard.has(dot.dataset.sid)) dot.classList.remove("heard");
    this.at(Infinity);
  }

  // Shows the message as it was at a time. Touches only what has changed since the last time that was shown.
  at(time = Infinity) {
    this.time = time;
    this.told.forEach(({ sid, start, end }, index) => {
      const part = time >= end ? 1 : time <= start ? 0 : Math.round((100 * (time - start)) / (end - start)) / 100;
      if (this.drawn[index] === part) return;
      this.drawn[index] = part;
      const line = this.lines.children[index];
      line.setAttribute("stroke-dasharray", `${part} 2`);
      line.setAttribute("class", part === 1 ? "told" : part ? "telling" : "");
      const dot = this.dots.byKey?.get(sid);
      dot?.classList.toggle("heard", part === 1);
    });
  }
}

// When each node heard a message, in milliseconds since it was sent. The clocks of machines differ, so no node counts as having
// heard it before the node that told it.
export function timed(hearings) {
  const bySid = new Map(hearings.map((hearing) => [hearing.sid, hearing]));
  const origin = hearings.find(({ from }) => !from) ?? hearings.reduce((a, b) => (b.at < a.at ? b : a), hearings[0]);
  const times = new Map();
  const timeOf = (hearing, depth = 0) => {
    if (!hearing) return 0;
    if (times.has(hearing.sid)) return times.get(hearing.sid);
    const teller = depth < 64 ? timeOf(bySid.get(hearing.from), depth + 1) : 0;
    const time = hearing === origin ? 0 : Math.max(hearing.at - origin.at, hearing.age, teller);
    times.set(hearing.sid, time);
    return time;
  };
  const told = hearings.map((hearing) => ({
    ...hearing,
    start: Math.min(timeOf(bySid.get(hearing.from)), timeOf(hearing)),
    end: timeOf(hearing),
  }));
  return told.sort((a, b) => a.end - b.end);
}
