// The page of the chat. The name and the room are in its address.

/** @param {string} selector */
const find = (selector) => /** @type {HTMLInputElement} */ (document.querySelector(selector));

/** @type {WebSocket | undefined} */
let socket;

/** @param {boolean} isOpen */
function showState(isOpen) {
  find("#state").textContent = isOpen ? `Connected to ${location.host}` : "Connecting…";
  find("#send").disabled = !isOpen;
}

/** Shows the lines of a room, and connects again whenever the connection ends. @param {URL} url */
function connect(url) {
  showState(false);
  socket = new WebSocket(url);
  socket.addEventListener("open", () => {
    // the room begins with its last lines
    find("#lines").replaceChildren();
    showState(true);
  });
  socket.addEventListener("message", ({ data }) => {
    const { number, text, reconnect } = JSON.parse(data);
    if (reconnect) {
      // the process drains, and reads all lines up to the close
      showState(false);
      socket?.close();
      return;
    }
    const line = Object.assign(document.createElement("li"), { value: number, textContent: text });
    find("#lines").append(line);
    line.scrollIntoView({ block: "nearest" });
  });
  socket.addEventListener("close", () => {
    showState(false);
    setTimeout(connect, 500, url);
  });
}

find("#say").addEventListener("submit", (event) => {
  event.preventDefault();
  socket?.send(find("#text").value);
  find("#text").value = "";
});

const { who, room = "lobby" } = Object.fromEntries(new URLSearchParams(location.search));
if (who) {
  find("#who").value = who;
  find("#room").value = room;
  find("main").hidden = false;
  find("#text").focus();
  connect(new URL(`socket?${new URLSearchParams({ who, room })}`, location.href.replace(/^http/, "ws")));
}
