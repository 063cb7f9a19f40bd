// A shared worker that follows the events of the node for all tabs. A browser opens at most six connections to a host, so with a stream
// for each, the sixth tab would leave none for calls.

const NAMES = ["joined", "unreachable", "suspected", "refuted", "failed", "left", "rejoined", "addressTaken", "merged", "groupChanged", "gap", "lagged"];

// Several nodes can share a host, each under its own prefix.
const tabs = new BroadcastChannel(location.pathname);

let hasBeenOpen = false;

function listen() {
  const stream = new EventSource("../local/membership/events");
  stream.addEventListener("open", () => {
    // what has happened in between is in no event
    if (hasBeenOpen) tabs.postMessage({ event: "lagged" });
    hasBeenOpen = true;
  });
  for (const name of NAMES) stream.addEventListener(name, ({ data }) => tabs.postMessage(JSON.parse(data)));
  // the browser connects again by itself, unless the node refused
  stream.addEventListener("error", () => stream.readyState === EventSource.CLOSED && setTimeout(listen, 2000));
}

listen();
