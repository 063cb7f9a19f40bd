// The page of the chat. The name and the room are in its address.

/** @param {string} selector */
const find = (selector) => /** @type {HTMLInputElement} */ (document.querySelector(selector));

/** @param {string} text @param {string} [kind] */
function show(text, kind = "") {
  const line = Object.assign(document.createElement("li"), { textContent: text, className: kind });
  find("#said").append(line);
  line.scrollIntoView({ block: "nearest" });
}

/** Shows what happens in a room, and connects again whenever the connection ends. @param {URL} url */
function listen(url) {
  const events = new WebSocket(url);
  let isConnected = false;
  events.addEventListener("message", ({ data }) => {
    const { said, present, gap } = JSON.parse(data);
    isConnected = true;
    if (said) show(`${said.who}: ${said.text}`);
    if (present) find("#present").textContent = present.join(", ");
    if (gap) show(gap, "note");
  });
  events.addEventListener("close", () => {
    if (isConnected) show("the connection has broken, so messages may be missing", "note");
    setTimeout(listen, 1000, url);
  });
}

/** @param {string} who @param {string} room */
function enter(who, room) {
  const path = `rooms/${encodeURIComponent(room)}`;
  [find("#who").value, find("#room").value, find("main").hidden] = [who, room, false];
  find("#text").focus();

  listen(new URL(`${path}?${new URLSearchParams({ who })}`, location.href.replace(/^http/, "ws")));

  find("#say").addEventListener("submit", async (event) => {
    event.preventDefault();
    const text = find("#text").value;
    find("#text").value = "";
    const request = { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify({ who, text }) };
    const response = await fetch(path, request).catch(() => undefined);
    if (!response?.ok) show(`not sent: ${text}`, "note");
  });
}

const { who, room = "lobby" } = Object.fromEntries(new URLSearchParams(location.search));
if (who) enter(who, room);
