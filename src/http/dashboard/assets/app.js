// The dashboard: asks a node again and again what it does, and shows it. Another node is asked through the one that serves the page.

import { SignedOut, call, session, signIn, signOut } from "./api.js";
import { $, attribute, bytes, clock, duration, figure, frame, h, list, shown, text, whole } from "./dom.js";
import { Matrix } from "./matrix.js";
import { Meters } from "./meters.js";
import { Ring } from "./ring.js";
import { Rumor } from "./rumor.js";

// The events that the page keeps.
const MOST_EVENTS = 200;

// After how many milliseconds without an answer the page says that it is behind. A guess.
const LATE = 3000;

const AWAY = ["Unreachable", "Interrupted", "NotFound", "UnknownGroup"];

// `node` and `gid` are what the page shows, `own` is the node that serves it, and `first` is the group that the page opens on.
const state = { own: "", node: "", gid: "all", first: "all", members: {}, groups: {}, zones: {} };
const ring = new Ring($("#ring"), (sid) => choose({ node: sid }));
const rumor = new Rumor($("#rumor"), ring, state);
const matrix = new Matrix($("#views"));
const meters = new Meters($("#calls"));
const entities = new Meters($("#entities"));
const events = [];

const status = (key, ...more) => call(state.node, "local", "status", "get", key, ...more);

// Shows another node or another group. With "replaceState", Back does not return to what was shown.
function choose({ node = state.node, gid = state.gid }, remember = "pushState") {
  const moved = node !== state.node;
  Object.assign(state, { node, gid });
  if (moved) {
    meters.clear();
    entities.clear();
    state.members = {};
    clearEvents();
  }
  rumor.mid = undefined;
  rumor.clear();
  text($("#notice"), "");
  if (remember) {
    const query = new URLSearchParams({ ...(node !== state.own && { node }), ...((gid !== "all" || gid !== state.first) && { gid }) }).toString();
    history[remember](null, "", query ? `?${query}` : location.pathname);
  }
  for (const task of tasks) task.now();
}

function restore() {
  const asked = new URLSearchParams(location.search);
  choose({ node: asked.get("node") ?? state.own, gid: asked.get("gid") ?? state.first }, false);
}

// Members

async function members() {
  const { node, gid } = state;
  const isChosen = () => node === state.node && gid === state.gid;
  let group;
  let known;
  try {
    // The group comes first, so that the list shows why a member has gone from it.
    group = gid === "all" ? undefined : await call(node, "local", "groups", "get", gid).catch((error) => (error.name === "UnknownGroup" ? {} : Promise.reject(error)));
    known = await call(node, "local", "membership", "list");
  } catch (error) {
    if (!(error instanceof SignedOut) && isChosen()) await showSilence(node, gid);
    if (isChosen()) throw error;
    return;
  }
  await frame();
  if (!isChosen()) return;
  if (!Object.keys(state.members).length) noteEarlierChanges(known);
  // the server says it of its own node, and for any other node the page finds out
  if (node !== state.own || !worker) noteChanges(state.members, known);
  // a verdict removes a member from its groups, and the page still shows it; one that an edit has removed runs on
  const isGone = (sid) => !["alive", "suspect"].includes(known[sid]?.status);
  const sids = [...Object.keys(group ?? known), ...[...(state.groups[gid] ?? [])].filter(isGone)];
  state.groups[gid] = new Set(sids.filter((sid) => known[sid]));
  await showMembers(known, true);
}

// Shows that the chosen node does not answer. Once the node that serves the page has lost it, the page shows that one.
async function showSilence(node, gid) {
  const known = node === state.own ? undefined : await call(state.own, "local", "membership", "list").catch(() => undefined);
  if (node !== state.node || gid !== state.gid) return;
  if (known && !["alive", "suspect"].includes(known[node]?.status)) {
    choose({ node: state.own }, "replaceState");
    const why = known[node] ? `${node} does not answer, and counts as ${known[node].status}` : `${state.own} knows no member ${node}`;
    text($("#notice"), `${why}. This page now shows ${state.own}.`);
  } else if (state.members[node] && state.groups[gid]) {
    await showMembers({ ...state.members, [node]: { ...state.members[node], status: "unreachable", since: undefined } }, false);
  }
}

async function showMembers(known, answers) {
  const { node, gid } = state;
  state.members = known;
  // a member that is gone states no zone any more, and keeps its place
  const zoneOf = ([sid, { zone, status }]) => [sid, zone ?? (status === "alive" ? "" : (state.zones[sid] ?? ""))];
  const zones = (state.zones = Object.fromEntries(Object.entries(known).map(zoneOf)));
  const sids = [...state.groups[gid]].filter((sid) => known[sid]).sort().sort((a, b) => (zones[a] > zones[b]) - (zones[a] < zones[b]));
  const title = (sid) => `${sid} at ${address(known[sid])}${zones[sid] && ` in ${zones[sid]}`}: ${known[sid].status}`;
  ring.members(sids.map((sid) => ({ sid, zone: zones[sid], state: known[sid].status, title: title(sid), here: sid === node })));
  await frame();
  if (node !== state.node || gid !== state.gid) return;
  matrix.nodes(sids);
  matrix.view(node, answers ? Object.fromEntries(sids.map((sid) => [sid, known[sid].status])) : undefined);
  table(sids);
  await frame();
  if (node !== state.node || gid !== state.gid) return;
  nodes(Object.keys(known).sort());
  const alive = sids.filter((sid) => known[sid].status === "alive").length;
  figures("#alive", answers ? alive : "?", sids.length === alive ? "" : ` of ${sids.length}`);
  text($("#group-name"), gid === "all" ? "of all nodes" : gid);
}

const address = ({ ip, port }) => (ip.includes(":") ? `[${ip}]:${port}` : `${ip}:${port}`);

function table(sids) {
  const make = (sid) => {
    const link = h("a", { class: "sid", href: `?node=${sid}` }, sid);
    return h("tr", { "data-sid": sid }, h("td", {}, link), h("td"), h("td", { class: "zone" }), h("td"), h("td", { class: "n" }), h("td", { class: "wide still" }));
  };
  $("#members").classList.toggle("zoned", sids.some((sid) => state.zones[sid]));
  list($("#members tbody"), sids, (sid) => sid, make, (row, sid) => {
    const { ip, port, status, since, load, tags = {} } = state.members[sid];
    // most rows stay as they are, and looking at the page costs more than this
    const now = JSON.stringify([ip, port, state.zones[sid], status, since, load, tags, sid === state.node]);
    if (row.shown === now) return;
    row.shown = now;
    const [, place, zone, standing, calls, tagged] = row.children;
    attribute(row, "class", sid === state.node ? "here" : "");
    text(place, address(state.members[sid]));
    text(zone, state.zones[sid] ?? "");
    text(standing, since ? `${status} since ${clock(since)}` : status);
    attribute(standing, "class", status === "alive" ? "still" : status === "suspect" ? "warn" : "bad");
    text(calls, load === undefined ? "" : String(load));
    text(tagged, Object.entries(tags).map(([name, value]) => `${name}=${shown(value)}`).join("  "));
  });
}

function nodes(sids) {
  const option = (sid) => h("option", { value: sid }, `${sid}  ${address(state.members[sid])}${sid === state.own ? "  (serves this page)" : ""}`);
  list($("#node"), sids, (sid) => sid, option);
  if (document.activeElement !== $("#node")) $("#node").value = state.node;
}

async function groups() {
  const known = Object.entries(await status("groups"));
  if (!known.some(([gid]) => gid === state.gid)) return choose({ gid: "all" }, "replaceState");
  state.gids = known.map(([gid]) => gid);
  list($("#gid"), known, ([gid]) => gid, ([gid]) => h("option", { value: gid }), (option, [gid, count]) => {
    text(option, `${gid}  (${count})`);
  });
  if (document.activeElement !== $("#gid")) $("#gid").value = state.gid;
}

// Figures

function figures(place, value, unit = "") {
  const element = $(place);
  if (!element.firstChild) element.append("", h("small"));
  if (element.firstChild.data !== String(value)) element.firstChild.data = value;
  text(element.lastChild, unit);
}

async function calls() {
  const { node } = state;
  const metered = await status("calls");
  await frame();
  if (node !== state.node) return;
  // the node counts apart what pages like this one read
  const methods = metered.methods.filter(({ service }) => service !== "(dashboard)");
  const { rate, errors, median, tail } = meters.take({ ...metered, methods });
  $("#calls").classList.toggle("none", !methods.length);
  figures("#rate", figure(rate));
  figures("#errors", figure(errors));
  attribute($("#errors"), "class", errors ? "bad" : "");
  for (const [place, time] of [["#median", median], ["#tail", tail]]) figures(place, ...duration(time).split(/(?= )/));
}

async function holds() {
  const load = await status("load");
  await frame();
  const make = () => h("tr", {}, h("td"), h("td", { class: "n" }), h("td", { class: "n still" }), h("td", { class: "n" }));
  // what is counted in bytes or has a large bound is never quite empty
  const isUsed = ([name, { held, most, limit }]) => held > 0 && (name.startsWith("data.") || name.startsWith("http.") || name.startsWith("keys.") || name.includes(".cached") || (limit !== false && held / most >= 0.001));
  list($("#holds tbody"), Object.entries(load).filter(isUsed), ([name]) => name, make, (row, [name, { held, most, limit }]) => {
    const [label, now, bound, share] = row.children;
    const written = (count) => (/bytes/i.test(name) ? bytes(count) : whole(count));
    text(label, name);
    text(now, written(held));
    text(bound, most > 2 ** 50 ? "" : written(most));
    attribute(row, "title", `${name}: ${held} of at most ${most}`);
    attribute(label, "class", held ? "" : "still");
    attribute(now, "class", held ? "n" : "n still");
    // a full cache is no cause for alarm
    const part = limit === false ? 0 : held / most;
    text(share, part >= 0.01 ? `${Math.round(100 * part)}%` : "");
    attribute(share, "class", part >= 0.8 ? "n bad" : part >= 0.5 ? "n warn" : "n");
  });
  // not every platform says how large the heap is
  const heap = await status("heapUsed").catch(() => undefined);
  figures("#heap", ...(heap === undefined ? ["–"] : bytes(heap).split(/(?= )/)));
}

// The rows for what members offer or host.
function offerRows(offers, verb) {
  const offered = new Map();
  for (const [sid, actors] of Object.entries(offers)) {
    for (const [name, methods] of Object.entries(actors)) {
      const entry = offered.get(name) ?? { methods, by: [] };
      entry.by.push(sid);
      offered.set(name, entry);
    }
  }
  return [...offered].map(([name, { methods, by }]) => {
    const [actor, gid = ""] = name.split("@");
    return [actor, gid, `${verb} ${by.length > 3 ? `${by.length} nodes` : by.join(", ")}`, methods.join(", ")];
  });
}

// What people have added to the node: services, offered actors and timers.
async function services() {
  const { node } = state;
  const gids = state.gids ?? [];
  const [own, offers, hosts, ...timers] = await Promise.all([
    status("services"),
    status("offers"),
    status("hosts"),
    ...gids.slice(0, 20).map((gid) => call(node, gid, "gossip", "list").catch(() => ({}))),
  ]);
  await frame();
  if (node !== state.node) return;
  const kinds = { shipped: "functions", actor: "service", offered: "offered here" };
  const rows = own.map(({ gid, service, kind, methods }) => [service, gid === "local" ? "" : gid, kinds[kind], methods.join(", "), kind === "shipped" && gid]);
  rows.push(...offerRows(offers, "offered by"), ...offerRows(hosts, "for each key, hosted by"));
  timers.forEach((running, index) => {
    for (const [id, interval] of Object.entries(running)) rows.push([id.slice(0, 8), gids[index], `timer, every ${duration(interval)}`, ""]);
  });
  const make = ([name, gid, kind, methods, source]) => {
    const title = source ? h("button", { class: "text", onclick: () => read(source, name) }, name) : name;
    return h("tr", {}, h("td", {}, title), h("td", { class: "still" }, gid), h("td", {}, kind), h("td", { class: "wide still" }, methods));
  };
  list($("#services tbody"), rows, (row) => row.join("\n"), make);
  $("#services").classList.toggle("none", !rows.length);
}

// The keys with the most messages, and those with the longest queues.
async function busiest() {
  const { node } = state;
  const names = new Set(Object.values(await status("hosts")).flatMap(Object.keys));
  const ask = async (hosted) => {
    const [name, gid] = hosted.split("@");
    // the node may be outside that group
    const { keys } = await call(node, gid, name, "@busiest").catch(() => ({ keys: [] }));
    return keys.map(({ key, perSecond, waiting, sid }) => [key, `${gid} ${name}`, whole(perSecond), whole(waiting), sid]);
  };
  const rows = (await Promise.all([...names].slice(0, 20).map(ask))).flat();
  await frame();
  if (node !== state.node) return;
  const make = (row) => h("tr", {}, ...row.map((cell, column) => h("td", column === 2 || column === 3 ? { class: "n" } : {}, cell)));
  list($("#busiest tbody"), rows, (row) => row.join("\n"), make);
  $("#busiest").hidden = !rows.length;
}

// Shows the troubles of all parts of the application, and the calls of those that host entities.
function parts({ calls: { bounds }, part_calls: times = {}, part_counts: counts = {}, troubles = {} }) {
  list($("#troubles"), Object.entries(troubles), ([part]) => part, () => h("li"), (item, [part, what]) => text(item, `${part}: ${what}`));
  const methods = Object.entries(times).flatMap(([part, { classes }]) => {
    const [, gid, kind] = part.match(/^entities\.(.+)\.([^.]+)$/) ?? [];
    const calls = classes.reduce((sum, count) => sum + count, 0);
    return kind ? [{ service: gid, method: kind, classes, calls, errors: counts[`${part}.failures`] ?? 0 }] : [];
  });
  entities.take({ bounds, methods });
  $("#entities").hidden = !methods.length;
}

async function sharing() {
  const { node } = state;
  const metrics = await status("metrics");
  const { topics, values, phase, slow_subscribers: slowSubscribers } = metrics;
  await frame();
  if (node !== state.node) return;
  parts(metrics);
  text($("#phase"), phase === "ready" ? "" : `The phase of this node is "${phase}", so its topics and values may be incomplete.`);
  const gids = [...new Set([...Object.keys(topics), ...Object.keys(values)])].sort();
  const make = (gid) => h("tr", {}, h("td", {}, gid), ...Array.from({ length: 9 }, () => h("td", { class: "n" })));
  list($("#sharing tbody"), gids, (gid) => gid, make, (row, gid) => {
    const of = { ...topics[gid], ...values[gid] };
    const counts = ["topics", "subscribers", "tracked", "published", "received", "gaps", "entries", "writes"].map((key) => whole(of[key] ?? 0));
    [...counts, bytes(of.bytes ?? 0)].forEach((count, index) => text(row.children[index + 1], count));
    attribute(row.children[6], "class", of.gaps ? "n warn" : "n");
  });
  $("#sharing").classList.toggle("none", !gids.length);
  const effect = ({ whenSlow, missed }) => (whenSlow === "wait" ? "publishers wait" : `missed ${whole(missed)}`);
  rows("#slow", 1, slowSubscribers.map(({ gid, topic, subscriber }) => [subscriber.name, `${topic} in ${gid}`, effect(subscriber), bytes(subscriber.behind)]));
}

// Fills the table of a panel with rows of texts, of which the last `numbers` are figures.
function rows(panel, numbers, all) {
  const make = (row) => h("tr", {}, row.map((cell, index) => h("td", { class: index >= row.length - numbers && "n" }, cell)));
  list($(`${panel} tbody`), [...new Map(all.map((row) => [JSON.stringify(row), row]))], ([key]) => key, ([, row]) => make(row));
  $(panel).classList.toggle("none", !all.length);
}

async function names() {
  const { node } = state;
  // a node that has not caught up refuses to list topics and values
  const [topics, values, links] = await Promise.all(["topics", "values", "links"].map((key) => status(key, { most: 100 }).catch(() => undefined)));
  const each = (byGroup, row) => Object.entries(byGroup ?? {}).flatMap(([gid, all]) => (Array.isArray(all) ? all.map((one) => [one.name, gid, ...row(one)]) : []));
  await frame();
  if (node !== state.node) return;
  rows("#topics", 3, each(topics, ({ subscribers, members, present }) => [subscribers, members, present].map(whole)));
  await frame();
  // a page that only reads gets no sums
  const size = ({ kind, entries }) => (kind === "counter" ? "a counter" : `${whole(entries)} ${entries === 1 ? "key" : "keys"}`);
  rows("#maps", 2, each(values, (of) => [of.sum === null ? size(of) : `sum ${whole(of.sum)}`, bytes(of.bytes)]));
  await frame();
  const weight = ({ state, calls, unsent }) => (state === "open" ? calls + unsent : Infinity);
  const busiest = (Array.isArray(links) ? links : []).sort((a, b) => weight(b) - weight(a) || a.to.localeCompare(b.to)).slice(0, 100);
  rows("#links", 2, busiest.map(({ to, state, calls, unsent }) => [to, state, whole(calls), bytes(unsent)]));
}

// Shows the text of functions that somebody has put on the node.
async function read(gid, service) {
  const dialog = $("#source");
  const functions = await call(state.node, "local", "routes", "get", { service, gid });
  text($("h2", dialog), service);
  text($("pre", dialog), Object.entries(functions).map(([name, value]) => `${name}: ${shown(value)}`).join("\n\n"));
  dialog.showModal();
}

// Asks the next member what it sees. One at a time, so that the page stays smooth however many there are.
let turn = 0;
async function views() {
  const sids = matrix.sids ?? [];
  const alive = sids.filter((sid) => sid !== state.node);
  const sid = alive[turn++ % alive.length];
  if (!sid) return;
  const isGone = state.members[sid]?.status !== "alive";
  const known = isGone ? undefined : await call(sid, "local", "membership", "list").catch(() => undefined);
  matrix.view(sid, known && Object.fromEntries(sids.map((seen) => [seen, known[seen]?.status])));
}

// Events

function note(event) {
  events.unshift({ at: Date.now(), number: (events[0]?.number ?? 0) + 1, ...event });
  events.length = Math.min(events.length, MOST_EVENTS);
  const make = ({ at, event, sid, by, gid, missed }) => {
    const kind = { failed: "bad", suspect: "warn", suspected: "warn", unreachable: "warn", gap: "bad", lagged: "warn" }[event] ?? "";
    const name = { groupChanged: "group changed", addressTaken: "address taken", lagged: "missed events" }[event] ?? event;
    const more = by ? `by ${by.slice(0, 5)}` : event === "gap" ? `${missed} missed in ${gid}` : (gid ?? missed ?? "");
    return h("tr", {}, h("td", { class: "still" }, clock(at)), h("td", { class: kind }, name), h("td", { class: "sid" }, sid ?? ""), h("td", { class: "wide still" }, more));
  };
  list($("#events tbody"), events, ({ number }) => number, make);
  $("#events").classList.remove("none");
}

function noteChanges(before, after) {
  if (!Object.keys(before).length) return;
  for (const [sid, { status }] of Object.entries(after)) {
    if (before[sid]?.status !== status) note({ event: before[sid] || status !== "alive" ? status : "joined", sid });
  }
}

// Lists how the members that are gone went, so that the events explain the list of members.
function noteEarlierChanges(known) {
  const gone = Object.entries(known).filter(([sid, { status, since }]) => status !== "alive" && since && !events.some((event) => event.sid === sid));
  for (const [sid, { status, since }] of gone.sort(([, a], [, b]) => a.since - b.since).slice(-MOST_EVENTS)) note({ event: status, sid, at: since });
}

function clearEvents() {
  events.length = 0;
  list($("#events tbody"), [], () => "", () => "");
  $("#events").classList.add("none");
}

// The worker that reads the events of the serving node for all tabs, if the browser can run it.
let worker;
function listen() {
  if (!window.SharedWorker) return;
  const { pathname } = new URL("events.js", import.meta.url);
  // the policy of the page lets no plain text name a script
  const trusted = window.trustedTypes?.createPolicy("events", { createScriptURL: () => pathname }).createScriptURL("");
  worker = new SharedWorker(trusted ?? pathname);
  worker.onerror = () => (worker = undefined);
  new BroadcastChannel(pathname).onmessage = ({ data }) => {
    if (state.node !== state.own) return;
    note(data);
    tasks[0].now();
  };
}

// What the page does over and over while somebody looks at it.
class Task {
  constructor(work, interval) {
    [this.work, this.interval] = [work, interval];
  }

  now() {
    clearTimeout(this.timer);
    if (this.running) this.again = true;
    else this.run();
  }

  end() {
    clearTimeout(this.timer);
    this.work = () => {};
  }

  async run() {
    this.running = true;
    const late = this === tasks[0] ? setTimeout(() => connected(false, new Error("no answer yet, so this page is behind")), LATE) : undefined;
    try {
      if (!document.hidden) await this.work();
      if (this === tasks[0]) connected(true);
    } catch (error) {
      if (error instanceof SignedOut) return location.reload();
      if (this === tasks[0]) connected(false, error);
      // the first task shows that the node is away, and the third that the group is
      else if (!(error instanceof TypeError) && !AWAY.includes(error.name)) console.warn(error.message);
    } finally {
      clearTimeout(late);
      this.running = false;
    }
    this.timer = setTimeout(() => this.run(), this.again ? 0 : this.interval);
    this.again = false;
  }
}

const tasks = [
  new Task(members, 1000),
  new Task(calls, 1000),
  new Task(groups, 3000),
  new Task(() => rumor.refresh(), 1500),
  new Task(holds, 2000),
  new Task(services, 5000),
  new Task(busiest, 5000),
  new Task(sharing, 3000),
  new Task(names, 3000),
  new Task(views, 60),
];

function connected(is, error) {
  if (document.hidden) [is, error] = [false, new Error("this page pauses while it is hidden")];
  text($("#live"), is ? "Live" : `Not connected: ${error instanceof TypeError ? "the node does not answer" : error.message}`);
  $("#live").classList.toggle("lost", !is);
  $("#page").classList.toggle("stale", !is);
}

// Keys and buttons

const keys = {
  n: () => $("#node").focus(),
  g: () => $("#gid").focus(),
  m: () => $("#send").click(),
  " ": () => $("#play").click(),
  ArrowLeft: () => rumor.step(-1),
  ArrowRight: () => rumor.step(1),
  0: () => choose({ node: state.own }),
  "?": () => $("#help").showModal(),
};

function controls({ control, login }) {
  $("#node").addEventListener("change", (event) => choose({ node: event.target.value }));
  $("#gid").addEventListener("change", (event) => choose({ gid: event.target.value }));
  $("#keys").addEventListener("click", keys["?"]);
  $("#leave").hidden = !login;
  $("#leave").addEventListener("click", async () => {
    // whatever the page asked after this, the node would refuse
    tasks.forEach((task) => task.end());
    await signOut();
    location.reload();
  });
  $("#send").disabled = !control;
  $("#read-only").hidden = control;
  document.addEventListener("keydown", (event) => {
    const typing = event.target.closest("input, select, button, a, dialog");
    if (event.ctrlKey || event.metaKey || event.altKey || !keys[event.key] || (typing && (event.key === " " || typing.tagName !== "BUTTON"))) return;
    event.preventDefault();
    keys[event.key]();
  });
  $("#members tbody").addEventListener("click", (event) => {
    const row = event.target.closest("a")?.closest("[data-sid]");
    if (!row || event.ctrlKey || event.metaKey || event.shiftKey) return;
    event.preventDefault();
    choose({ node: row.dataset.sid });
  });
  addEventListener("popstate", restore);
  document.addEventListener("visibilitychange", () => !document.hidden && tasks.forEach((task) => task.now()));
}

async function start() {
  const found = await session();
  state.own = found.sid;
  document.title = `${found.sid} – chinwag`;
  if (found.login && !found.open) {
    text($("#login-sid"), found.sid);
    $("#login").hidden = false;
    $("#secret").focus();
    $("#login form").addEventListener("submit", async (event) => {
      event.preventDefault();
      const refused = await signIn($("#secret").value.trim()).catch(() => "The node does not answer. Try again once it runs.");
      $("#secret").value = "";
      if (refused) text($("#refused"), refused);
      else location.reload();
    });
    return;
  }
  // the page opens on the group of the latest message
  const [latest] = await call(state.own, "local", "status", "get", "rumors").catch(() => []);
  state.first = latest?.gid ?? "all";
  $("#page").hidden = false;
  controls(found);
  listen();
  restore();
}

start();
