// The time axis of a recorded run. A run of minutes is often decided within milliseconds, so the axis folds the time in which nothing new
// happens. A fold hides nothing: its messages are only closer together.

/** @typedef {{from: number, to: number, method: string, sent: number, arrived: number | null, reply: string}} Sent */
/** @typedef {{from: number, to: number, isFolded: boolean}} Stretch */

// The shortest pause that is folded, in milliseconds. A guess.
const MIN_IDLE = 100;

// The time that stays unfolded on each side of a moment, in milliseconds.
const PADDING = 4;

// Invariants run at this interval in milliseconds, so the cause of a violation can be this much earlier.
const CHECK_INTERVAL = 250;

// The largest width of one fold and of all folds, as shares of the unfolded time. They are guesses.
const MAX_FOLD = 0.08;
const MAX_FOLDS = 0.5;

/**
 * Returns the times at which something new happens, in order. Heartbeats and polls never end, so a message counts only if it is the first
 * of its sort since the last event, or comes just before a violation.
 * @param {Sent[]} messages in the order of time
 * @param {number[]} events in the order of time
 * @param {number[]} violations
 */
function notableMoments(messages, events, violations) {
  const moments = [...events, ...violations];
  const seen = new Set();
  let passed = 0;
  for (const { from, to, method, sent, arrived, reply } of messages) {
    for (; events[passed] <= sent; passed++) seen.clear();
    const sort = JSON.stringify([from, to, method, arrived === null, reply]);
    if (!seen.has(sort) || violations.some((at) => at - sent <= CHECK_INTERVAL)) moments.push(sent, arrived ?? sent);
    seen.add(sort);
  }
  return moments.sort((one, other) => one - other);
}

// Converts between times and places. One unit of place is a millisecond outside the folds.
export class Axis {
  /**
   * @param {{from: number, to: number}[]} pauses the times to fold, in order
   * @param {number} width the most units that a fold takes
   */
  constructor(pauses = [], width = 0) {
    let saved = 0;
    this.folds = pauses
      .filter(({ from, to }) => to - from > width)
      .map(({ from, to }) => {
        const left = from - saved;
        saved += to - from - width;
        return { from, to, left, right: left + width };
      });
  }

  /**
   * Returns the axis that folds the idle time of a run.
   * @param {{messages: Sent[], events: number[], violations: number[], ends: number[]}} run
   */
  static folding({ messages, events, violations, ends }) {
    const moments = [ends[0], ...notableMoments(messages, events, violations), ends[1]];
    // the usual way of a message is no pause, however slow the network is
    const latencies = messages.flatMap(({ sent, arrived }) => (arrived === null ? [] : [arrived - sent])).sort((one, other) => one - other);
    const idle = Math.max(MIN_IDLE, 2 * (latencies[Math.floor(latencies.length / 2)] ?? 0));
    const pauses = moments
      .slice(1)
      .map((next, index) => ({ from: moments[index] + PADDING, to: next - PADDING }))
      .filter(({ from, to }) => to - from > idle);
    const unfolded = Math.max(PADDING, pauses.reduce((rest, { from, to }) => rest - (to - from), ends[1] - ends[0]));
    return new Axis(pauses, unfolded * Math.min(MAX_FOLD, MAX_FOLDS / pauses.length));
  }

  /** @param {number} time */
  place(time) {
    const fold = this.folds.findLast(({ from }) => from < time);
    if (!fold) return time;
    const { from, to, left, right } = fold;
    return time >= to ? right + time - to : left + ((time - from) * (right - left)) / (to - from);
  }

  /** @param {number} place */
  time(place) {
    const fold = this.folds.findLast(({ left }) => left < place);
    if (!fold) return place;
    const { from, to, left, right } = fold;
    return place >= right ? to + place - right : from + ((place - left) * (to - from)) / (right - left);
  }

  /**
   * Divides a time into the stretches that have one scale each.
   * @param {number} first
   * @param {number} last
   * @returns {Stretch[]}
   */
  stretches(first, last) {
    const borders = [-Infinity, ...this.folds.flatMap(({ from, to }) => [from, to]), Infinity];
    return borders
      .slice(1)
      .map((end, index) => ({ from: Math.max(first, borders[index]), to: Math.min(last, end), isFolded: index % 2 === 1 }))
      .filter(({ from, to }) => from < to);
  }
}
