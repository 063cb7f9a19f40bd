// A recorded run of the simulator. Each node is a line from left to right, and each message goes from one line to another: up or
// down in space, and to the right in time.

import { Axis } from "./axis.js";
import { $, duration, h, text, whole } from "./dom.js";
import { Ring, timed } from "./ring.js";

// What the shapes of the ring stand for in a recorded run.
const WORDS = { failed: "down", suspect: "paused", unreachable: "host gone" };

// What an event of the test makes of a node.
const STATES = { crash: "failed", stopped: "failed", vanish: "unreachable", restart: "alive", join: "alive", arrive: "alive", pause: "suspect", resume: "alive" };

// Messages of the same colour belong together; what was lost has a colour of its own.
const COLOURS = { payload: "--blue", other: "--node", lost: "--bad" };

// The methods by which nodes keep their cluster together.
const BUILT_IN = /^local\.(gossip|comm|membership|status)\./;

// The faults of each node as {node, kind, label, from, to}. The kind is "down", "paused" or "cut".
function faults(events, nodes) {
  const all = [];
  const open = new Map();
  for (const [at, event] of events) {
    const [what, subject = "", amount] = event.split(" ");
    const [node, peer] = subject.split(">").map(Number);
    const end = (prefix) => {
      for (const [key, fault] of open) {
        if (!key.startsWith(prefix)) continue;
        fault.to = at;
        open.delete(key);
      }
    };
    const begin = (key, node, kind, label) => {
      if (open.get(key)?.label === label) return;
      end(key);
      all.push({ node, kind, label, from: at, to: Infinity });
      open.set(key, all.at(-1));
    };
    const state = `node ${node};`;
    const link = `network ${what === "lag" ? "lag" : "cut"} ${subject};`;
    if (what === "arrive") all.push({ node, kind: "down", label: "not there yet", from: -Infinity, to: at });
    else if (["pause", "resume"].includes(what) && open.get(state)?.kind === "down") continue;
    else if (STATES[what] === "alive") end(state);
    else if (STATES[what]) begin(state, node, what === "pause" ? "paused" : "down", WORDS[STATES[what]]);
    else if (what === "heal") end("network");
    else if (what === "mend" || (what === "lag" && amount === "0")) end(link);
    else if (what === "cut" || what === "lag") begin(link, node, "cut", `${what} to ${peer}`);
    else if (what === "partition") {
      // the first side has the nodes that the partition does not name
      const sides = subject.split("|").map((side) => side.split(",").map(Number));
      const named = sides.length === nodes ? sides : sides.slice(1);
      for (let member = 0; member < nodes; member++) {
        const side = named.find((side) => side.includes(member));
        if (side) begin(`network side ${member};`, member, "cut", side.length === 1 ? "cut off" : `side ${side}`);
        else end(`network side ${member};`);
      }
    }
  }
  return all;
}

// What clients and operators have done on each node.
function actions(events) {
  return events.flatMap(([at, event]) => {
    const [, name, node] = event.match(/^act (.*) (\d+)$/s) ?? event.match(/^(tell|drain|stop|leave|rejoin|jump|client) (\d+)/) ?? [];
    return node === undefined ? [] : [{ at, name, node: Number(node) }];
  });
}

async function unpacked(base64) {
  const packed = Uint8Array.from(atob(base64), (letter) => letter.charCodeAt(0));
  const stream = new Blob([packed]).stream().pipeThrough(new DecompressionStream("gzip"));
  return new Response(stream).json();
}

// Times count from the beginning of the scenario, so those before it are negative.
function read({ messages, events, heard, names: sids, begun = 0, log = [], violations = [] }) {
  const names = ["from", "to", "method", "sent", "arrived", "outcome", "returned", "reply", "body", "answer"];
  const all = messages.map((message, number) => ({ number, ...Object.fromEntries(names.map((name, i) => [name, message[i]])) }));
  for (const message of all) {
    for (const time of ["sent", "arrived", "returned"]) if (message[time] !== null) message[time] -= begun;
    const isPayload = /\.(recv|pull|news)$/.test(message.method) || !message.method.startsWith("local.gossip.");
    // what is under way when the recording ends is not lost
    const isLost = message.arrived === null && message.outcome !== "under way";
    message.kind = isLost ? "lost" : isPayload ? "payload" : "other";
    // the unnamed actors of one type share their filters
    message.filter = message.method.replace(/#\d+\./, ".");
  }
  for (const timed of [...events, ...log, ...violations]) timed[0] -= begun;
  for (const rumor of heard.flat()) rumor.at -= begun;
  return { messages: all, events, heard, names: sids, log, violations, faults: faults(events, heard.length), actions: actions(events) };
}

// `from` and `to` are the places on the axis between which the diagram shows the run.
class Diagram {
  constructor(canvas, run, pick) {
    [this.canvas, this.run, this.pick] = [canvas, run, pick];
    this.methods = new Set(run.messages.map(({ filter }) => filter));
    const own = [...this.methods].filter((method) => !BUILT_IN.test(method));
    if (own.length && run.violations.length) this.methods = new Set(own);
    const last = run.messages.reduce((last, { arrived, returned, sent }) => Math.max(last, arrived ?? sent, returned ?? 0), Math.max(1, ...run.violations.map(([at]) => at)));
    const events = run.events.filter(([, event]) => !event.startsWith("closed")).map(([at]) => at);
    this.whole = [Math.min(run.messages[0]?.sent ?? 0, events[0] ?? Infinity) - 0.5, Math.max(last, events.at(-1) ?? 0) + 0.5];
    const messages = run.messages.filter(({ filter, kind }) => kind !== "other" && this.methods.has(filter));
    this.folded = Axis.folding({ messages, events, violations: run.violations.map(([at]) => at), ends: this.whole });
    this.axis = this.folded;
    [this.from, this.to] = this.places(this.whole);
    canvas.addEventListener("wheel", (event) => {
      event.preventDefault();
      this.zoom(event.deltaY > 0 ? 1.25 : 0.8, this.time(event.offsetX));
    });
    canvas.addEventListener("pointerdown", (event) => {
      this.held = { x: event.offsetX, from: this.from, to: this.to, moved: false };
      canvas.setPointerCapture(event.pointerId);
    });
    canvas.addEventListener("pointermove", (event) => {
      if (!this.held) return;
      const by = event.offsetX - this.held.x;
      this.held.moved ||= Math.abs(by) > 3;
      const time = (by * (this.held.to - this.held.from)) / this.width;
      if (this.held.moved) this.look(this.held.from - time, this.held.to - time);
    });
    canvas.addEventListener("pointerup", (event) => {
      if (!this.held?.moved) this.click(event.offsetX, event.offsetY);
      this.held = undefined;
    });
    new ResizeObserver(() => this.draw()).observe(canvas.parentElement);
    addEventListener("resize", () => this.draw());
  }

  look(from, to) {
    [this.from, this.to] = [from, to];
    this.draw();
    this.moved?.();
  }

  fold(isFolded) {
    const shown = [this.timeAt(0), this.timeAt(1)];
    this.axis = isFolded ? this.folded : new Axis();
    this.look(...this.places(shown));
  }

  zoom(by, time = this.timeAt(0.5)) {
    const [around, first, last] = this.places([time, ...this.whole]);
    if (by < 1 ? (this.timeAt(1) - this.timeAt(0)) * by < 0.5 : (this.to - this.from) * by > 4 * (last - first)) return;
    this.look(around - (around - this.from) * by, around + (this.to - around) * by);
  }

  places = (times) => times.map((time) => this.axis.place(time));
  // a share is 0 at the left edge, and 1 at the right one
  share = (time) => (this.axis.place(time) - this.from) / (this.to - this.from);
  timeAt = (share) => this.axis.time(this.from + share * (this.to - this.from));
  time = (x) => this.timeAt((x - this.margin) / this.width);
  x = (time) => this.margin + this.share(time) * this.width;
  y = (node) => this.top + (node + 0.5) * this.row;

  draw() {
    const { canvas, run } = this;
    const nodes = run.heard.length;
    const space = canvas.parentElement.clientWidth;
    [this.margin, this.top] = [30, 20];
    this.width = space - this.margin - 8;
    const room = innerHeight - canvas.getBoundingClientRect().top - scrollY - 115;
    this.row = Math.max(6, Math.max(240, room) / nodes);
    const height = this.top + nodes * this.row + 4;
    const scale = devicePixelRatio || 1;
    [canvas.width, canvas.height] = [space * scale, height * scale];
    [canvas.style.width, canvas.style.height] = [`${space}px`, `${height}px`];
    const pen = canvas.getContext("2d");
    const style = getComputedStyle(canvas);
    const colour = (name) => style.getPropertyValue(name);
    pen.scale(scale, scale);
    pen.font = `11px ${style.fontFamily}`;
    pen.textBaseline = "middle";
    this.grid(pen, colour, height);
    const every = Math.ceil(12 / this.row);
    for (let node = 0; node < nodes; node++) {
      pen.fillStyle = colour("--line");
      pen.fillRect(this.margin, this.y(node), this.width, 1);
      pen.fillStyle = colour(node === this.node ? "--ink" : "--muted");
      pen.textAlign = "right";
      const isFree = node % every === 0 && !(Math.abs(node - this.node) < every);
      if (isFree || node === this.node) pen.fillText(node, this.margin - 6, this.y(node));
    }
    pen.save();
    pen.beginPath();
    pen.rect(this.margin, 0, this.width, height);
    pen.clip();
    this.shade(pen, colour);
    for (const kind of ["other", "payload", "lost"]) {
      pen.beginPath();
      for (const message of run.messages) if (message.kind === kind && this.methods.has(message.filter)) this.line(pen, message);
      pen.strokeStyle = colour(COLOURS[kind]);
      pen.globalAlpha = kind === "other" || run.violations.length ? 0.3 : 0.75;
      pen.setLineDash(kind === "lost" ? [3, 3] : []);
      pen.stroke();
    }
    pen.globalAlpha = 1;
    this.label(pen, colour);
    pen.fillStyle = colour("--bad");
    for (const [at] of run.violations) pen.fillRect(this.x(at) - 1.5, 0, 3, height);
    if (this.chosen) {
      pen.beginPath();
      this.line(pen, this.chosen);
      pen.globalAlpha = 1;
      pen.setLineDash([]);
      pen.lineWidth = 3;
      pen.strokeStyle = colour("--ink");
      pen.stroke();
    }
    pen.restore();
    this.mark();
  }

  // The rectangle of a fault: around the node's line, or below it for a fault of the network.
  band({ node, kind, from, to }) {
    const height = Math.min(22, this.row / 2.5);
    const left = this.x(Math.max(from, this.timeAt(0)));
    const width = Math.max(3, this.x(Math.min(to, this.timeAt(1))) - left);
    return [left, this.y(node) + (kind === "cut" ? height / 2 : -height / 2), width, height];
  }

  visibleFaults = () => this.run.faults.filter(({ from, to }) => from <= this.timeAt(1) && to >= this.timeAt(0));

  shade(pen, colour) {
    for (const fault of this.visibleFaults()) {
      pen.globalAlpha = fault.kind === "cut" ? 0.25 : 0.5;
      pen.fillStyle = colour({ down: "--ink", paused: "--warn", cut: "--bad" }[fault.kind]);
      pen.fillRect(...this.band(fault));
    }
  }

  // Marks the actions, and names them and the faults where there is room.
  label(pen, colour) {
    const labels = this.visibleFaults().map((fault) => {
      const [x, y, , height] = this.band(fault);
      return [fault.label, x + 5, y + height / 2];
    });
    pen.fillStyle = colour("--ink");
    for (const { at, name, node } of this.run.actions) {
      pen.beginPath();
      pen.arc(this.x(at), this.y(node), Math.min(4, this.row / 3), 0, 2 * Math.PI);
      pen.fill();
      labels.push([name, this.x(at) - 4, this.y(node) - 19]);
    }
    if (this.row < 56) return;
    pen.save();
    pen.font = pen.font.replace("11px", "12px");
    pen.textAlign = "left";
    pen.strokeStyle = colour("--ground");
    pen.lineWidth = 3;
    pen.setLineDash([]);
    const taken = new Map();
    for (const [name, x, y] of labels) {
      if (x < taken.get(y)) continue;
      taken.set(y, x + pen.measureText(name).width + 6);
      pen.strokeText(name, x, y);
      pen.fillText(name, x, y);
    }
    pen.restore();
  }

  // Lines at the end of each fold and at round times, about 100 pixels apart.
  grid(pen, colour, height) {
    let free = 0;
    for (const stretch of this.axis.stretches(this.timeAt(0), this.timeAt(1))) {
      const { from, to, isFolded } = stretch;
      if (isFolded) this.shadeFold(pen, colour, height, stretch);
      const apart = (110 * (to - from)) / (this.x(to) - this.x(from));
      const power = 10 ** Math.floor(Math.log10(apart));
      const step = [1, 2, 5, 10].map((by) => by * power).find((by) => by >= apart);
      const times = !isFolded && from > this.timeAt(0) ? [from] : [];
      if (step < to - from) for (let time = Math.ceil(from / step) * step; time < to; time += step) times.push(time);
      pen.textAlign = "left";
      for (const time of times) {
        if (this.x(time) < free) continue;
        const label = `${+time.toFixed(3)} ms`;
        free = this.x(time) + pen.measureText(label).width + 12;
        pen.fillStyle = colour("--quiet");
        pen.fillRect(this.x(time), 0, 1, height);
        pen.fillStyle = colour("--muted");
        pen.fillText(label, this.x(time) + 4, 8);
      }
    }
  }

  // Shades a fold, and writes its length along it where there is room.
  shadeFold(pen, colour, height, { from, to }) {
    const width = this.x(to) - this.x(from);
    pen.save();
    pen.globalAlpha = 0.5;
    pen.fillStyle = colour("--line");
    pen.fillRect(this.x(from), this.top, width, height);
    pen.globalAlpha = 1;
    pen.fillStyle = colour("--muted");
    pen.textAlign = "right";
    pen.translate(this.x(from) + width / 2, this.top + 4);
    pen.rotate(-Math.PI / 2);
    if (width >= 9) pen.fillText(duration(to - from), 0, 0);
    pen.restore();
  }

  ends({ from, to, sent, arrived }) {
    // a lost message ends on its way
    const lost = arrived === null;
    const [x, y] = [this.x(sent), this.y(from)];
    return lost ? [x, y, x + 14, y + Math.sign(to - from) * Math.min(14, 0.5 * Math.abs(to - from) * this.row)] : [x, y, this.x(arrived), this.y(to)];
  }

  line(pen, message) {
    const [x, y, toX, toY] = this.ends(message);
    if (toX < this.margin || x > this.margin + this.width) return;
    pen.moveTo(x, y);
    pen.lineTo(toX, toY);
    // the answer to a pull is what brings the message
    if (message.returned !== null && (message === this.chosen || message.method.endsWith(".pull"))) pen.lineTo(this.x(message.returned), y);
  }

  click(x, y) {
    if (x < this.margin) return this.pick({ node: Math.max(0, Math.min(this.run.heard.length - 1, Math.floor((y - this.top) / this.row))) });
    let [nearest, best] = [undefined, 8];
    for (const message of this.run.messages) {
      if (!this.methods.has(message.filter)) continue;
      const [ax, ay, bx, by] = this.ends(message);
      const [dx, dy] = [bx - ax, by - ay];
      const along = Math.max(0, Math.min(1, ((x - ax) * dx + (y - ay) * dy) / (dx * dx + dy * dy || 1)));
      const far = Math.hypot(x - ax - along * dx, y - ay - along * dy);
      if (far < best) [nearest, best] = [message, far];
    }
    this.pick(nearest ? { message: nearest } : { time: this.time(x) });
  }

  // The line at the time that the page shows.
  mark() {
    const hand = $("#now");
    const x = this.x(this.now);
    hand.style.transform = `translateX(${x}px)`;
    hand.hidden = x < this.margin || x > this.margin + this.width;
  }
}

class Page {
  constructor(run) {
    this.run = run;
    this.nodes = run.heard.map((_, node) => String(node));
    this.diagram = new Diagram($("#diagram"), run, (picked) => this.pick(picked));
    this.ring = new Ring($("#ring"), (sid) => this.pick({ node: Number(sid) }));
    this.slider = $("#when");
    // the slider covers the part of the run that the diagram shows
    this.slider.addEventListener("input", () => this.at(this.diagram.timeAt(this.slider.value / 1000)));
    this.diagram.moved = () => this.slide();
    $("#play").addEventListener("click", () => this.play());
    $("#closer").addEventListener("click", () => this.diagram.zoom(0.5, this.now));
    $("#wider").addEventListener("click", () => this.diagram.zoom(2));
    $("#whole").addEventListener("click", () => this.diagram.look(...this.diagram.places(this.diagram.whole)));
    $("#fold").addEventListener("change", ({ target }) => this.diagram.fold(target.checked));
    this.filters();
    this.follow();
    const failedAt = run.violations[0]?.[0];
    const spread = this.told ? [this.told[0].at, this.told[0].at + this.told.at(-1).end] : this.diagram.whole;
    const [first, last] = failedAt === undefined ? spread : [Math.min(failedAt, run.events[0]?.[0] ?? 0), failedAt];
    $("#violations").replaceChildren(...run.violations.map(([at, check, what]) => h("p", { class: "bad" }, `At ${at} ms, ${check}: ${what}`)));
    const [left, right] = this.diagram.places([first, last]);
    this.diagram.look(left - 0.05 * (right - left) - 1, right + 0.05 * (right - left) + 1);
    this.at(last);
    if (failedAt !== undefined) this.showStory();
    document.addEventListener("keydown", (event) => {
      const isOfControl = event.key === " " ? event.target.closest("input, button") : event.key.startsWith("Arrow") && event.target === this.slider;
      if (isOfControl || event.ctrlKey || event.metaKey || event.altKey) return;
      const key = {
        " ": () => this.play(),
        "+": () => this.diagram.zoom(0.5, this.now),
        "-": () => this.diagram.zoom(2, this.now),
        ArrowUp: () => this.pickNode(-1),
        ArrowDown: () => this.pickNode(1),
        ",": () => this.pickMessage(-1),
        ".": () => this.pickMessage(1),
      }[event.key];
      const steps = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
      if (!key && !steps) return;
      event.preventDefault();
      if (key) key();
      else this.at(this.diagram.timeAt(this.diagram.share(this.now) + steps / 200));
      this.keepInView();
    });
  }

  pickNode(direction) {
    const count = this.nodes.length;
    this.pick({ node: this.node === undefined ? 0 : (this.node + direction + count) % count });
  }

  // Chooses the next message that the diagram shows, or with -1 the one before.
  pickMessage(direction) {
    const { chosen, methods } = this.diagram;
    const shown = this.run.messages.filter(({ filter }) => methods.has(filter));
    const isBeyond = ({ number, sent }) => (chosen?.sent === this.now ? (number - chosen.number) * direction > 0 : (sent - this.now) * direction >= 0);
    const message = direction > 0 ? shown.find(isBeyond) : shown.findLast(isBeyond);
    if (!message) return;
    this.pick({ message });
    this.at(message.sent);
  }

  // Moves the diagram along when the time has left it.
  keepInView() {
    const { from, to } = this.diagram;
    const share = this.diagram.share(this.now);
    if (share < 0 || share > 1) this.diagram.look(from + (share - 0.5) * (to - from), to + (share - 0.5) * (to - from));
  }

  // One box for each method, with how many of its messages there were. The page of a failure begins with those of the application.
  filters() {
    const counts = new Map();
    for (const { filter } of this.run.messages) counts.set(filter, (counts.get(filter) ?? 0) + 1);
    const rows = [...counts].sort((a, b) => b[1] - a[1]);
    const change = ({ target }) => {
      if (target.checked) this.diagram.methods.add(target.value);
      else this.diagram.methods.delete(target.value);
      this.diagram.draw();
    };
    const box = ([method, count]) =>
      h("label", {}, h("input", { type: "checkbox", value: method, checked: this.diagram.methods.has(method), onchange: change }), ` ${method.replace(/^local\./, "")} `, h("span", { class: "note" }, whole(count)));
    $("#methods").replaceChildren(...rows.map(box));
  }

  // The message that the most nodes have heard is drawn on the ring.
  follow() {
    const rumors = new Map();
    const numbers = new Map(this.run.names.map((sid, node) => [sid, String(node)]));
    this.run.heard.forEach((heard, node) => {
      for (const rumor of heard) {
        // each group numbers its own messages
        const key = `${rumor.gid} ${rumor.mid}`;
        const known = rumors.get(key) ?? [];
        rumors.set(key, known);
        known.push({ ...rumor, sid: String(node), from: numbers.get(rumor.from) });
      }
    });
    const most = [...rumors.values()].sort((a, b) => b.length - a.length)[0];
    if (most) this.told = timed(most);
  }

  at(time) {
    const [from, to] = this.diagram.whole;
    this.now = this.diagram.now = Math.max(from, Math.min(to, time));
    this.slide();
    text($("#time"), `${this.now.toFixed(1)} ms`);
    this.states = this.nodes.map(() => "alive");
    for (const [at, event] of this.run.events) {
      const [what, node] = event.split(" ");
      if (at <= this.now && STATES[what]) this.states[node] = STATES[what];
    }
    const members = this.nodes.map((sid, node) => ({ sid, state: this.states[node], title: `Node ${sid}: ${WORDS[this.states[node]] ?? "up"}`, here: node === this.node }));
    this.ring.members(members);
    if (this.told && !this.ring.told.length) this.ring.message(this.told);
    if (this.told) this.ring.at(this.now - this.told[0].at);
    this.diagram.mark();
    if (this.node !== undefined) this.showNode();
  }

  slide() {
    this.slider.value = Math.round(1000 * this.diagram.share(this.now));
  }

  play() {
    if (this.playing) {
      cancelAnimationFrame(this.playing);
      this.playing = undefined;
      return text($("#play"), "Play");
    }
    text($("#play"), "Pause");
    const { axis, from, to } = this.diagram;
    const start = this.diagram.share(this.now) >= 0.99 ? from : axis.place(this.now);
    const began = performance.now();
    const step = (now) => {
      this.at(axis.time(start + ((now - began) / 10_000) * (to - from)));
      if (this.now < Math.min(axis.time(to), this.diagram.whole[1])) this.playing = requestAnimationFrame(step);
      else this.play();
    };
    this.playing = requestAnimationFrame(step);
  }

  pick({ node, message, time }) {
    if (time !== undefined) return this.at(time);
    if (message) {
      this.diagram.chosen = message;
      this.node = this.diagram.node = undefined;
      this.showMessage(message);
    } else {
      this.diagram.chosen = undefined;
      this.node = this.diagram.node = node;
      this.at(this.now);
    }
    this.diagram.draw();
  }

  show(title, facts, content) {
    text($("#title"), title);
    const rows = facts.filter(([, value]) => value !== undefined && value !== "");
    $("#facts").replaceChildren(...rows.map(([name, value]) => h("tr", {}, h("td", { class: "still" }, name), h("td", { class: "wide" }, value))));
    $("#content").replaceChildren(...content.flatMap(([name, value]) => (value ? [h("h3", {}, name), h("pre", {}, pretty(value))] : [])));
  }

  showMessage({ from, to, method, sent, arrived, outcome, returned, reply, body, answer }) {
    const back = returned === null ? reply && `${reply}, and did not return` : `${reply} at ${returned} ms`;
    const facts = [["From", `node ${from}`], ["To", to < this.nodes.length ? `node ${to}` : "an address outside"], ["Sent", `${sent} ms`], ["Then", `${outcome}${arrived === null ? "" : ` at ${arrived} ms`}`], ["Answer", back]];
    this.show(method, facts, [["Content", body], ["Answer", answer]]);
  }

  showStory() {
    const lines = [...this.run.events, ...this.run.log.map(([at, node, line]) => [at, `${node === null ? "" : `node ${node}: `}${line}`])];
    lines.push(...this.run.violations.map(([at, check, what]) => [at, `fails: ${check}: ${what}`]));
    const story = lines.sort(([one], [other]) => one - other).map(([at, line]) => `${at} ms  ${line}`);
    this.show("Click on a message or on a node", [], [["Events and log", story.join("\n")]]);
    $("#content pre").scrollTop = $("#content pre").scrollHeight;
  }

  showNode() {
    const { node, now, run } = this;
    const messages = run.messages.filter(({ sent }) => sent <= now);
    const sent = messages.filter(({ from }) => from === node);
    const waiting = sent.filter(({ returned }) => returned === null || returned > now);
    const got = messages.filter(({ to, arrived }) => to === node && arrived !== null && arrived <= now);
    const heard = run.heard[node].filter(({ at }) => at <= now);
    const facts = [
      ["State", WORDS[this.states[node]] ?? "up"],
      ["Requests sent", `${sent.length}, of which ${waiting.length} have no answer yet`],
      ["Requests received", String(got.length)],
      ["Messages heard", String(heard.length)],
    ];
    const lines = heard.map(({ at, from, hop, calls, again }) => `${at.toFixed(1)} ms  ${calls}  ${from ? `${hop} hops, ` : "started here"}${from ? `told by ${this.run.names.indexOf(from)}` : ""}${again ? `, again ${again} times` : ""}`);
    const last = got.slice(-12).reverse().map(({ arrived, from, method }) => `${arrived} ms  ${method}  from ${from}`);
    const logged = run.log.filter(([at, by]) => by === node && at <= now).slice(-12).reverse().map(([at, , line]) => `${at} ms  ${line}`);
    this.show(`Node ${node} at ${now.toFixed(1)} ms`, facts, [["Heard", lines.join("\n")], ["Last requests", last.join("\n")], ["Log", logged.join("\n")]]);
  }
}

// JSON with line breaks, if it is complete.
function pretty(content) {
  try {
    return JSON.stringify(JSON.parse(content), null, 2);
  } catch {
    return content;
  }
}

unpacked($("#run").textContent.trim()).then((found) => new Page(read(found)));
