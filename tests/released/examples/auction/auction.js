// The page of one auction. It shows only what `live.js` reads from the node, so every bid on it has been committed.

/** @typedef {{who: string, amount: number}} Bid */
/** @typedef {{bids: Bid[], closes: {secs_since_epoch: number} | null, sold: boolean}} Auction */

/** @param {string} selector */
const find = (selector) => /** @type {HTMLInputElement} */ (document.querySelector(selector));

/** @param {string} textContent */
const item = (textContent) => Object.assign(document.createElement("li"), { textContent });

/** @param {Bid} bid */
const named = ({ who, amount }) => `${who} for ${amount}`;

/** @param {Auction} auction */
function show({ bids, closes, sold }) {
  const highest = bids.at(-1);
  find("#standing").textContent = highest ? `${sold ? "Sold" : "Going"} to ${named(highest)}` : "No bids yet";
  find("#closes").textContent = closes && !sold ? `Closes at ${new Date(1000 * closes.secs_since_epoch).toLocaleTimeString()}` : "";
  find("#bids").replaceChildren(...bids.map(named).map(item).toReversed());
  find("#bid button").disabled = sold;
}

const key = new URLSearchParams(location.search).get("lot") || "lamp";
find("#lot").value = key;

const worker = typeof SharedWorker === "undefined" ? new Worker("live.js") : new SharedWorker("live.js").port;
worker.onmessage = (/** @type {MessageEvent} */ { data: { isLive, auction, sale } }) => {
  find("#live").textContent = isLive ? "Live" : "Not connected, so this may be out of date.";
  if (auction) show(auction);
  if (sale) find("#sales").prepend(item(`${sale[0]} to ${named(sale[1])}`));
};
addEventListener("pageshow", () => worker.postMessage(key));
addEventListener("pagehide", () => worker.postMessage(null));

find("#bid").addEventListener("submit", async (event) => {
  event.preventDefault();
  const message = { who: find("#who").value, amount: find("#amount").valueAsNumber };
  try {
    const response = await fetch("market/auction/bid", { method: "POST", body: JSON.stringify([{ key, message }]) });
    const [error] = await response.json();
    find("#refusal").textContent = error?.name === "ActorError" ? error.cause : (error?.message ?? "");
  } catch {
    find("#refusal").textContent = "The node has not answered. Your bid counts if it appears below.";
  }
});
