// A worker that follows the auctions for all tabs. A browser opens at most six connections to a host, and each stream keeps one.

// With the stream of sales, this leaves two connections for bids and pages. The worker asks for further lots every second.
const MAX_WATCHES = 3;

// After how many milliseconds without an answer the tabs say that they are behind.
const LATE = 3000;

/** @typedef {{tabs: Set<MessagePort>, watch?: EventSource, auction?: unknown, isCurrent?: boolean}} Lot */

/** @type {Map<string, Lot>} */
const lots = new Map();
let isNodeAnswering = true;

// With the id of its last event, a new stream of sales goes on where the last one has ended.
let lastEventId = "";
let sales = followSales();

function followSales() {
  const query = new URLSearchParams({ topic: "sales", whenSlow: "gap" });
  if (lastEventId) query.set("lastEventId", lastEventId);
  const stream = new EventSource(`market/topics/subscribe?${query}`);
  stream.addEventListener("message", ({ data }) => lots.forEach((lot) => tell(lot, { sale: JSON.parse(data).message })));
  for (const kind of ["subscribed", "message", "gap"]) stream.addEventListener(kind, (event) => (lastEventId = event.lastEventId));
  for (const change of ["open", "error"]) stream.addEventListener(change, () => lots.forEach((lot) => tell(lot)));
  return stream;
}

/** @param {Lot} lot @param {object} [news] */
function tell(lot, news) {
  const isLive = lot.isCurrent && isNodeAnswering && sales.readyState === EventSource.OPEN;
  for (const tab of lot.tabs) tab.postMessage({ isLive, ...news });
}

/** @param {Lot} lot @param {unknown} [auction] is missing if the node could not say it */
function update(lot, auction) {
  lot.isCurrent = Boolean(auction);
  lot.auction = auction ?? lot.auction;
  tell(lot, { auction });
}

// Ends the watches that no tab needs, gives their places to other lots, and replaces those that have ended.
function assignWatches() {
  for (const [key, lot] of lots) {
    if (lot.tabs.size) continue;
    lot.watch?.close();
    lots.delete(key);
  }
  for (const [key, lot] of [...lots].slice(0, MAX_WATCHES)) {
    if (lot.watch && lot.watch.readyState !== EventSource.CLOSED) continue;
    lot.watch = new EventSource(`market/auction/summary/watch?${new URLSearchParams({ key })}`);
    lot.watch.addEventListener("answer", ({ data }) => update(lot, JSON.parse(data).answer));
    for (const trouble of ["failed", "error"]) lot.watch.addEventListener(trouble, () => update(lot));
  }
}

/** Returns the value of a call, or nothing if it fails. @param {string} path @param {unknown} argument */
async function call(path, argument) {
  const request = { method: "POST", body: JSON.stringify([argument]), signal: AbortSignal.timeout(LATE) };
  const pair = await fetch(path, request).then((response) => response.json()).catch(() => []);
  return pair[1] ?? undefined;
}

async function poll() {
  // the stream of a node that hangs is only silent
  isNodeAnswering = Boolean(await call("local/status/get", "sid"));
  // An EventSource ends for good at any status but 200, such as the 502 of a proxy whose node restarts.
  if (sales.readyState === EventSource.CLOSED) sales = followSales();
  assignWatches();
  const asked = [...lots].map(async ([key, lot]) => {
    const auction = lot.watch || !isNodeAnswering ? undefined : await call("market/auction/summary", { key, message: null });
    // a watch that has begun meanwhile may have a later answer
    if (lot.watch) tell(lot);
    else update(lot, auction);
  });
  await Promise.all(asked);
  setTimeout(poll, 1000);
}

/** A tab sends the key of its lot, and `null` when it goes. @param {MessagePort} tab */
function serve(tab) {
  tab.onmessage = ({ data: key }) => {
    lots.forEach((lot) => lot.tabs.delete(tab));
    if (key !== null) {
      const lot = lots.get(key) ?? { tabs: new Set() };
      lots.set(key, lot);
      lot.tabs.add(tab);
      if (lot.auction) tell(lot, { auction: lot.auction });
    }
    assignWatches();
  };
}

// a browser without shared workers runs one for each tab
if ("onconnect" in self) self.onconnect = (/** @type {MessageEvent} */ { ports }) => serve(ports[0]);
else serve(/** @type {MessagePort} */ (/** @type {unknown} */ (self)));
poll();
