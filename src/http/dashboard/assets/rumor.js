// One message of gossip on its way: sends it, follows it until everybody has heard it, and replays it.

import { call } from "./api.js";
import { $, attribute, clock, duration, frame, h, list, s, text } from "./dom.js";
import { timed } from "./ring.js";

// How long a replay takes, in milliseconds, however fast the message was.
const REPLAY = 3000;

// How long the page asks for more nodes that have heard a message, and how often.
const PATIENCE = 10_000;
const PAUSE = 150;

const pause = (time) => new Promise((done) => setTimeout(done, time));

export class Rumor {
  constructor(panel, ring, state) {
    [this.ring, this.state, this.panel] = [ring, state, panel];
    [this.slider, this.play, this.send] = ["#when", "#play", "#send"].map((id) => $(id, panel));
    this.told = [];
    this.slider.addEventListener("input", () => {
      this.stop();
      this.show(this.slider.value / 1000);
    });
    this.play.addEventListener("click", () => (this.playing ? this.stop() : this.replay()));
    this.send.addEventListener("click", () => this.begin());
    $("#rumors").addEventListener("change", (event) => this.follow(event.target.value));
  }

  // Sends a message that makes each member say its id to itself, which changes nothing.
  async begin() {
    this.send.disabled = true;
    try {
      const { node, gid } = this.state;
      await call(node, gid, "gossip", "send", ["sid"], { service: "status", method: "get" });
      this.mid = undefined;
      await this.refresh();
    } catch (error) {
      text($("#spread"), error.message);
    } finally {
      this.send.disabled = false;
    }
  }

  // Lists the last messages of the group, and follows the latest one unless somebody has chosen another.
  async refresh() {
    const { node, gid } = this.state;
    const rumors = (await call(node, "local", "status", "get", "rumors")).filter((rumor) => rumor.gid === gid);
    const options = rumors.slice(0, 20);
    list($("#rumors"), options, ({ mid }) => `${gid} ${mid}`, ({ mid, at, calls, from, hop }) => {
      const way = from ? `${hop} ${hop === 1 ? "hop" : "hops"} from its origin` : "from this node";
      return h("option", { value: mid }, `${clock(at)}  ${calls}, ${way}`);
    });
    this.panel.classList.toggle("none", !options.length);
    const latest = options[0]?.mid;
    const chosen = this.mid && this.mid !== this.latest && options.some(({ mid }) => mid === this.mid);
    if (latest && latest !== this.mid && !chosen) {
      $("#rumors").value = latest;
      await this.follow(latest);
    }
    this.latest = latest;
  }

  // Asks all members how the message came to them, until all have heard it.
  async follow(mid) {
    this.mid = mid;
    const { gid } = this.state;
    // each group numbers its own messages, so another group can have one with this id
    const isFollowed = () => this.mid === mid && this.state.gid === gid;
    const inGroup = ([sid, all]) => all.filter((hearing) => hearing.gid === gid).slice(0, 1).map((hearing) => ({ ...hearing, sid }));
    if (this.told[0]?.mid !== mid) this.clear("Asking the members…");
    const began = Date.now();
    let heard = 0;
    while (isFollowed() && Date.now() - began < PATIENCE) {
      const answers = await call(this.state.node, gid, "status", "get", "rumors", mid);
      const hearings = Object.entries(answers).flatMap(inGroup);
      if (hearings.length > heard) {
        heard = hearings.length;
        await frame();
        if (!isFollowed()) return;
        await this.take(timed(hearings), Object.keys(answers).length);
      }
      if (heard >= Object.keys(answers).length) return;
      await pause(PAUSE);
    }
  }

  // Shows a note in place of the way of a message.
  clear(note = "") {
    this.stop();
    this.told = [];
    this.ring.message([]);
    $("#hops").replaceChildren();
    attribute($("#hops"), "aria-label", note);
    text($("#hop-count"), "");
    text($("#last"), "");
    text($("#spread"), note);
  }

  async take(told, members) {
    // a later answer can overtake this one, and then starts the replay in its place
    this.isNew ||= !this.told.length || this.told[0].mid !== told[0].mid;
    [this.told, this.members] = [told, members];
    this.length = Math.max(told.at(-1).end, 0.001);
    this.ring.message(told);
    await frame();
    if (this.told !== told) return;
    this.plot();
    if (this.isNew) this.replay();
    // the slider is at the end, unless somebody has moved it meanwhile
    else if (!this.playing) this.show(this.slider.value / 1000);
  }

  // One mark for each node: when it heard the message, and after how many hops.
  plot() {
    const hops = Math.max(1, ...this.told.map(({ hop }) => hop));
    const place = ({ end, hop }) => [8 + (984 * end) / this.length, 7 + (42 * hop) / hops];
    const marks = this.told.map((hearing) => {
      const [x, y] = place(hearing);
      return s("path", { d: `M${x.toFixed(1)} ${y.toFixed(1)}h0` });
    });
    this.hand = s("path", { class: "hand", d: "M0 0V56" });
    $("#hops").replaceChildren(...marks, this.hand);
    const last = this.told.at(-1);
    text($("#hop-count"), `${hops} ${hops === 1 ? "hop" : "hops"}`);
    text($("#last"), duration(last.end));
    attribute($("#hops"), "aria-label", `${this.told.length} nodes heard it within ${duration(last.end)} and ${hops} hops`);
  }

  show(part) {
    if (!this.told.length) return;
    const time = part * this.length;
    this.ring.at(part >= 1 ? Infinity : time);
    this.slider.value = Math.round(part * 1000);
    this.hand?.setAttribute("transform", `translate(${(8 + 984 * part).toFixed(1)} 0)`);
    const heard = part >= 1 ? this.told.length : this.told.filter(({ end }) => end <= time).length;
    text($("#spread"), `${heard} of ${this.members} ${this.told.at(-1)?.end ? `after ${duration(time)}` : "at once, as far as their clocks show"}`);
    this.slider.setAttribute("aria-valuetext", $("#spread").textContent);
  }

  // Goes to the next time at which a node has heard the message, or with -1 to the last one before.
  step(direction) {
    this.stop();
    const now = Number(this.slider.value);
    const places = this.told.map(({ end }) => Math.min(1000, Math.ceil((1000 * end) / this.length)));
    const next = direction > 0 ? (places.find((place) => place > now) ?? 1000) : (places.findLast((place) => place < now) ?? 0);
    this.show(next / 1000);
  }

  replay() {
    if (!this.told.length) return;
    this.isNew = false;
    this.stop();
    const began = performance.now();
    // for people who have turned animations off, only the end is shown
    if (matchMedia("(prefers-reduced-motion: reduce)").matches) return this.show(1);
    text(this.play, "Pause");
    const step = (now) => {
      const part = Math.min(1, Math.max(0, now - began) / REPLAY);
      this.show(part);
      if (part < 1) this.playing = requestAnimationFrame(step);
      else this.stop();
    };
    this.playing = requestAnimationFrame(step);
  }

  stop() {
    cancelAnimationFrame(this.playing);
    this.playing = undefined;
    text(this.play, "Replay");
  }
}
