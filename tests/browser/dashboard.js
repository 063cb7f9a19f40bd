// Looks at the dashboard as a person does, in a browser without a window: node dashboard.js BROWSER TEST ARGUMENT…
// Exits with 0 if everything was as it should be. With PICTURES set to a folder, it leaves pictures of the pages there.

const { spawn } = require("node:child_process");
const { chromium } = require("playwright-core");

const PATIENCE = 60_000;
// How many operations on the document and the canvas one frame may take for each member of a large group. 27 were counted. The rest
// is for a step of the replay, which shares that frame on a slow machine.
const OPERATIONS = 40;

const [browserPath, test, ...given] = process.argv.slice(2);

function assert(holds, what) {
  if (!holds) throw new Error(what);
}

async function picture(page, name) {
  if (process.env.PICTURES) await page.screenshot({ path: `${process.env.PICTURES}/${name}.png` });
}

// Waits until a function is true on the page. Playwright's own way to wait evaluates text, which the policy of the page forbids.
async function until(page, holds, argument) {
  const end = Date.now() + PATIENCE;
  while (!(await page.evaluate(holds, argument))) {
    assert(Date.now() < end, `not within ${PATIENCE} ms: ${holds} ${argument ?? ""}`);
    await new Promise((done) => setTimeout(done, 20));
  }
}

// Whether the browser may report that it does not reach the node.
let isNodeAway = false;

const heard = (count) => document.querySelectorAll("#ring .heard").length === count;
const drawn = (count) => document.querySelectorAll("#ring .node").length === count;

const tests = {
  // a kind has its rate and its latency, and the outage of its store is a text and no full limit
  async entities(page, url) {
    await page.goto(url);
    await page.waitForSelector('#troubles li:has-text("entities.shop.note: the store of note fails: it is away")');
    await page.waitForSelector('#entities td:text-is("shop.note")');
    await fetch(`${url}shop/note/read`, { method: "POST", body: '[{"key": "ada", "cached": true}]' });
    await until(page, () => {
      const [, rate, , median] = [...document.querySelectorAll("#entities td")].map((cell) => parseFloat(cell.textContent));
      return rate > 0 && median > 0;
    });
    assert(!(await page.textContent("#holds")).includes("trouble"));
    await page.locator("#entities").scrollIntoViewIfNeeded();
    await picture(page, "entities");
  },

  // all nodes are there, a message is seen on its way, and a node that is killed is shown as failed
  async cluster(page, url, count, sid, pid) {
    await page.goto(url);
    await until(page, drawn, Number(count));
    await until(page, () => document.querySelector("#agreement").textContent.startsWith("All"));
    await page.click("#send");
    await page.waitForSelector("#ring .telling", { state: "attached" });
    await picture(page, "message");
    await until(page, heard, Number(count));
    await page.locator("#when").fill("0");
    await until(page, heard, 1);
    await page.locator("#play").focus();
    await page.keyboard.press("ArrowRight");
    await until(page, () => document.querySelectorAll("#ring .heard").length > 1);
    await page.keyboard.press("ArrowLeft");
    await until(page, heard, 1);
    assert((await page.locator("#legend").innerText()).includes("passed it to"), "the ring has no legend");

    process.kill(Number(pid), "SIGKILL");
    await page.waitForSelector(`#ring .failed[data-sid="${sid}"]`);
    await until(page, (sid) => document.querySelector("#events tbody").textContent.includes(sid), sid);
    await picture(page, "failed");

    // another node's page, by the keyboard, through this one
    const other = await page.evaluate(() => document.querySelector("#ring .alive:not(.here)").dataset.sid);
    await page.locator(`#members [data-sid="${other}"] a`).press("Enter");
    await page.waitForSelector(`#ring .here[data-sid="${other}"]`);
    assert(page.url().includes(`node=${other}`), page.url());
    await page.reload();
    await page.waitForSelector(`#ring .here[data-sid="${other}"]`);
    await page.keyboard.press("0");
    await page.waitForSelector(`#ring .here:not([data-sid="${other}"])`);
  },

  // a node that is killed while it is shown is not shown as alive, also at its address, and the page says when no node answers
  async killed(page, url, count, sid, pid, ownPid) {
    await page.goto(`${url}?node=${sid}`);
    await page.waitForSelector(`#agreement:text-is("All ${count} nodes agree")`);
    process.kill(Number(pid), "SIGKILL");
    for (const load of [() => {}, () => page.goto(`${url}?node=${sid}`)]) {
      await load();
      await page.waitForSelector(`#notice:has-text("${sid} does not answer")`);
      await page.waitForSelector(`#ring .failed[data-sid="${sid}"]`);
      await page.waitForSelector(`#events td:text-is("${sid}")`);
      assert(await page.isHidden("#events .empty"), "the page says that nothing has happened");
    }
    await picture(page, "killed");
    isNodeAway = true;
    process.kill(Number(ownPid), "SIGKILL");
    await page.waitForSelector('#agreement:text-is("No node answers")');
    await page.waitForSelector("#ring .here.unreachable");
  },

  // the lines of a message follow an edit, a removed member stays out when it dies, and Back passes a deleted group
  async edits(page, url, sid, pid) {
    const edit = (method, ...args) => fetch(`${url}town/groups/${method}`, { method: "POST", body: JSON.stringify(["town", ...args]) });
    await page.emulateMedia({ reducedMotion: "reduce" });
    await page.goto(`${url}?gid=all&first`);
    await page.waitForSelector('#gid [value="town"]', { state: "attached" });
    await page.selectOption("#gid", "town");
    await until(page, drawn, 3);
    await page.click("#send");
    await until(page, heard, 3);
    await edit("rem", sid);
    await until(page, drawn, 2);
    const strays = await page.evaluate(() => {
      const places = [...document.querySelectorAll("#ring .node")].map((node) => node.getAttribute("transform").slice("translate(".length, -1));
      const lines = [...document.querySelectorAll("#ring .lines [d]")];
      const hasArrow = (line) => getComputedStyle(line).markerEnd.includes("arrow");
      return lines.filter((line) => !hasArrow(line) || !places.some((place) => line.getAttribute("d").endsWith(place))).map((line) => line.outerHTML);
    });
    assert(!strays.length, `lines end in empty space, or without an arrow: ${strays}`);
    await picture(page, "edits");
    process.kill(Number(pid), "SIGKILL");
    await page.waitForSelector(`#events tr:has-text("failed${sid}")`);
    for (const _ of [1, 2]) await page.waitForResponse("**/local/groups/get");
    assert(await page.evaluate(drawn, 2), "a removed member is back in its group");
    await edit("del");
    await page.waitForSelector('#group-name:text-is("of all nodes")');
    await page.goBack();
    assert(page.url().endsWith("&first"), `Back leads to ${page.url()}`);
  },

  // the counts of a restarted node begin anew
  async restarts(page, url) {
    await page.goto(url);
    const errors = await page.evaluate(async () => {
      const meters = new (await import("./dashboard/meters.js")).Meters(document.querySelector("#entities"));
      const take = (count) => meters.take({ bounds: [1], methods: [{ service: "a", method: "b", calls: count, errors: count, classes: [count, 0] }] });
      return [20, 21, 1].map((count) => take(count).errors).at(-1);
    });
    assert(errors === 0, `${errors} errors per second`);
  },

  // a message is replayed even if the page finds it before it has the answer to its own call, and so follows it twice
  async twice(page, url) {
    const askings = [];
    const [first, second] = [0, 1].map(() => new Promise((asked) => askings.push(asked)));
    await page.route("**/all/gossip/send", async (route) => {
      const response = await route.fetch({ maxRetries: 3 });
      await first;
      await route.fulfill({ response });
    });
    await page.route("**/all/status/get", async (route) => {
      const response = await route.fetch({ maxRetries: 3 });
      askings.shift()?.();
      await second;
      await route.fulfill({ response });
    });
    await page.goto(url);
    await until(page, drawn, 1);
    await page.click("#send");
    await page.waitForSelector('#play:text-is("Pause")');
    await page.unrouteAll({ behavior: "ignoreErrors" });
  },

  // a message has neither the times of one with its id in another group, nor those of the last one while a member hangs
  async apart(page, url) {
    await page.emulateMedia({ reducedMotion: "reduce" });
    await page.goto(`${url}?gid=pair`);
    await page.waitForSelector('#spread:has-text("2 of 2")');
    await page.locator("#when").fill("0");
    await until(page, heard, 1);

    await page.route("**/pair/status/get", () => {});
    await page.click("#send");
    await page.waitForSelector('#spread:has-text("Asking the members")');
    await until(page, heard, 0);
  },

  // a line leads to every member, from another one or from the origin in the middle
  async tree(page, url, count) {
    await page.goto(url);
    await until(page, heard, Number(count));
    await until(page, (count) => document.querySelectorAll("#ring .lines .told[d]").length === count, Number(count));
    await page.waitForSelector("#ring .origin path", { state: "attached" });
    await picture(page, "tree");
  },

  // the panels show what the node does and holds, and a member that sees another one differently
  async panels(page, url, count, viewer, seen) {
    const views = `**/dashboard/on/${viewer}/local/membership/list`;
    await page.route(views, async (route) => {
      const response = await route.fetch({ maxRetries: 3 });
      const [error, members] = await response.json();
      if (members) members[seen].status = "failed";
      await route.fulfill({ response, json: [error, members] });
    });
    await page.goto(url);
    await until(page, drawn, Number(count));
    const shows = (panel, ...words) => {
      const hasAll = ([panel, words]) => words.every((word) => document.querySelector(panel).textContent.includes(word));
      return until(page, hasAll, [panel, words]);
    };
    await shows("#members", "zone=b");
    await shows("#members.zoned", "north");
    await shows("#ring .zones", "north", "no zone");
    // the page opens on the group of the latest message
    await shows("#group-name", "town");
    await shows("#rumors", "status.get");
    // the rates count from the page's first look
    await shows("#calls", "routes.put");
    await fetch(`${url}local/math/double`, { method: "POST", body: "[21]" });
    await shows("#calls", "math.double");
    await until(page, () => document.querySelector("#rate").textContent !== "0" && document.querySelector("#tail").textContent.endsWith("s"));
    await shows("#holds", "http.connections", "http.streams");
    assert(!(await page.textContent("#holds")).includes("children"), "a limit that is not in use is shown");
    await shows("#links", "127.0.0.1:", "open");
    await shows("#maps", "town");
    const tag = await page.evaluate(async () => (await import("./dashboard/dom.js")).h("td", {}, "a\u202eb").textContent);
    assert(tag === "a\\u202eb", `a text can reverse its neighbour: ${tag}`);
    await shows("#services", "math", "double", "timer, every 60 min", "inventory", `offered by ${viewer}`);
    await shows("#sharing", "town");
    await shows("#agreement", `Disagreement: ${viewer} sees ${seen} as failed, most others as alive`);
    await picture(page, "panels");
    await page.click("#services button");
    await shows("#source", "(x) => 2 * x");
    await page.unrouteAll({ behavior: "ignoreErrors" });
  },

  // an idle node shows no calls, however long pages look at it; the page says why it sends nothing, and names states as `members` does
  async idle(page, url, other) {
    let [looks, changed] = [0, "alive"];
    page.on("request", (request) => (looks += request.postData() === '["calls"]'));
    await page.route("**/local/membership/list", async (route) => {
      const response = await route.fetch({ maxRetries: 3 });
      const [error, members] = await response.json();
      if (members) members[other].status = changed;
      await route.fulfill({ response, json: [error, members] });
    });
    for (const query of ["", `?node=${other}`]) {
      await page.goto(url + query);
      for (const enough = looks + 4; looks < enough; ) await page.waitForRequest(() => true);
      const shown = await Promise.all(["#rate", "#median", "#calls tbody"].map((place) => page.textContent(place)));
      assert(shown[0] === "0" && !/\d/.test(shown[1]) && !shown[2].includes("dashboard"), `an idle node shows ${shown}`);
    }
    assert(await page.isDisabled("#send"), "a page that only reads offers to send");
    assert((await page.locator("#group").innerText()).includes("--control"), "the page does not say how to send");
    await picture(page, "idle");
    for (changed of ["suspect", "pending", "unreachable"]) {
      await until(page, ([sid, word]) => document.querySelector(`#members [data-sid="${sid}"] td:nth-child(4)`).textContent.split(" ")[0] === word, [other, changed]);
      assert((await page.textContent(`#ring [data-sid="${other}"] title`)).endsWith(`: ${changed}`), `the ring has another word for ${changed}`);
    }
    await page.unrouteAll({ behavior: "ignoreErrors" });
  },

  // the page follows the colours and the width of the device, and goes on by itself when its node was restarted
  async device(page, url, count, pid, restart, otherSid, otherPid) {
    await page.goto(url);
    await until(page, drawn, Number(count));
    // from 0 for black to 765 for white
    const brightness = async () => {
      const colour = await page.evaluate(() => getComputedStyle(document.body).backgroundColor);
      return colour.match(/\d+/g).slice(0, 3).reduce((sum, part) => sum + Number(part), 0);
    };
    assert((await brightness()) > 600, "the page is dark on a light device");
    await page.emulateMedia({ colorScheme: "dark" });
    assert((await brightness()) < 150, "the page is light on a dark device");
    await picture(page, "dark");
    await page.setViewportSize({ width: 390, height: 844 });
    const width = await page.evaluate(() => document.documentElement.scrollWidth);
    assert(width <= 390, `the page is ${width} pixels wide on a phone`);
    await picture(page, "phone");

    isNodeAway = true;
    process.kill(Number(pid), "SIGKILL");
    await until(page, () => document.querySelector("#live").textContent.startsWith("Not connected"));
    // the node ends with the standard input that this process holds
    const [program, ...options] = JSON.parse(restart);
    const restarted = spawn(program, [...options, "--end-with-stdin"], { stdio: ["pipe", "ignore", "inherit"] });
    await until(page, () => document.querySelector("#live").textContent === "Live");
    await page.waitForSelector(`#ring .alive[data-sid="${otherSid}"]`);
    // events come over a connection of their own, which the browser opens again
    await until(page, async () => {
      const [, load] = await (await fetch("local/status/get", { method: "POST", body: '["load"]' })).json();
      return load["http.streams"].held === 1;
    });
    process.kill(Number(otherPid), "SIGKILL");
    await until(page, (sid) => document.querySelector("#events tbody").textContent.includes(sid), otherSid);
    restarted.kill();
  },

  // ten tabs of one browser stay live with one stream, also after the first is closed, and a tab says when its node hangs
  async tabs(first, url, pid, otherSid, otherPid) {
    // small windows are cheap to paint
    const context = await first.context().browser().newContext({ viewport: { width: 200, height: 100 } });
    const pages = await Promise.all(Array.from({ length: 10 }, () => context.newPage()));
    await pages[0].goto(url);
    await Promise.all(pages.slice(1).map((page) => page.goto(url)));
    const all = async (holds, argument) => {
      for (const page of pages) await until(page, holds, argument);
    };
    await all(drawn, 2);
    await pages.shift().close();
    process.kill(Number(otherPid), "SIGKILL");
    await all((sid) => document.querySelector(`#ring .failed[data-sid="${sid}"]`), otherSid);
    await all((sid) => document.querySelector("#events tbody").textContent.includes(`failed${sid}`), otherSid);
    await Promise.all(pages.splice(1).map((page) => page.close()));
    process.kill(Number(pid), "SIGSTOP");
    await all(() => document.querySelector("#live").textContent.includes("behind"));
    process.kill(Number(pid), "SIGCONT");
    await all(() => document.querySelector("#live").textContent === "Live");
  },

  // the secret is asked for once, and is neither sent nor kept
  async login(page, url, secret) {
    const sent = [];
    page.on("request", (request) => sent.push(request.url(), request.postData() ?? "", JSON.stringify(request.headers())));
    await page.goto(url);
    await page.fill("#secret", "not-the-secret-of-this-cluster");
    await page.keyboard.press("Enter");
    await page.waitForSelector('#refused:has-text("not a secret of this cluster")');
    isNodeAway = true;
    await page.route("**/dashboard/session", (route) => route.abort());
    await page.fill("#secret", secret);
    await page.keyboard.press("Enter");
    await page.waitForSelector('#refused:has-text("does not answer")');
    await page.unrouteAll();
    await page.fill("#secret", secret);
    await page.keyboard.press("Enter");
    await page.waitForSelector("#ring .node");
    const [cookie] = await page.context().cookies();
    assert(cookie.httpOnly && cookie.sameSite === "Strict" && !cookie.value.includes(secret), JSON.stringify(cookie));
    const kept = await page.evaluate(() => [document.cookie, localStorage.length, sessionStorage.length, location.href]);
    assert(kept.slice(0, 3).join() === ",0,0" && !kept[3].includes(secret), kept.join());
    assert(!sent.some((text) => text.includes(secret)), "the secret was sent");
    await page.reload();
    await page.waitForSelector("#ring .node");
    await page.click("#leave");
    await page.waitForSelector("#secret");
  },

  // while the page loads and replays a message, its busiest frame does a bounded amount of work for each member
  async crowd(page, url, few, many) {
    await page.addInitScript(countOperations);
    const busiest = async (count) => {
      await multiply(page, url, count);
      await page.goto(url);
      await until(page, drawn, count);
      await page.click("#send");
      await until(page, heard, count);
      await until(page, () => document.querySelector("#agreement").textContent.startsWith("All"));
      await picture(page, `crowd-${count}`);
      const most = await page.evaluate(() => window.mostOperations);
      await page.goto("about:blank");
      await page.unrouteAll({ behavior: "ignoreErrors" });
      console.log(`${count} members: at most ${most} operations in a frame`);
      assert(most >= count, `only ${most} operations were counted for ${count} members`);
      return most / count;
    };
    const [large, small] = [await busiest(Number(many)), await busiest(Number(few))];
    assert(large <= Math.min(small, OPERATIONS), `${large} operations for each of ${many} members, and ${small} for each of ${few}`);
  },

  // the page of a scenario counts time as the scenario does
  async scenario(page, file, told) {
    await page.goto(`file://${file}`);
    await until(page, drawn, 3);
    await page.locator("#ring .node").first().click();
    await until(page, (told) => document.querySelector("#content").textContent.startsWith(`Heard${told}.0 ms`), told);
  },

  // a short, busy time of a long run gets much of the diagram, and its true share without folds
  async folds(page, file, from, to) {
    await page.goto(`file://${file}`);
    await until(page, drawn, 3);
    const percent = async () => {
      await page.locator("#whole").click();
      const times = await page.locator("#when").evaluate((slider) =>
        Array.from({ length: 100 }, (_, step) => {
          slider.value = 10 * step;
          slider.dispatchEvent(new Event("input"));
          return parseFloat(document.querySelector("#time").textContent);
        }),
      );
      assert(times.slice(1).every((time, step) => time > times[step]), `the times do not rise: ${times}`);
      return times.filter((time) => time >= Number(from) && time <= Number(to)).length;
    };
    const folded = await percent();
    await picture(page, "folds");
    await page.locator("#fold").uncheck();
    const unfolded = await percent();
    assert(folded >= 20 && unfolded <= 1, `the busy time takes ${folded}% with folds, and ${unfolded}% without`);
  },

  // the page of a recorded run works without a network
  async recording(page, file) {
    await page.context().setOffline(true);
    await page.goto(`file://${file}`);
    await until(page, drawn, 100);
    assert((await page.locator("#legend").innerText()).includes("lost"), "the page has no legend");
    await page.keyboard.press("ArrowDown");
    await page.waitForSelector('#title:has-text("Node 0 ")');
    await page.keyboard.press(",");
    await page.waitForSelector('#facts td:text-is("From")');
    const heights = await page.evaluate(() => [...document.querySelectorAll("#ring .node text:not(.crowded)")].map((label) => label.getScreenCTM()).map(({ a, b }) => Math.hypot(a, b)));
    const size = await page.evaluate(() => parseFloat(getComputedStyle(document.querySelector("#ring .node text")).fontSize));
    assert(heights.length >= 20 && heights.every((scale) => scale * size > 10), `${heights.length} labels of ${heights[0] * size} pixels`);
    const box = await page.locator("#diagram").boundingBox();
    await page.mouse.click(box.x + 10, box.y + 100);
    await until(page, () => document.querySelector("#title").textContent.startsWith("Node "));
    // wherever somebody clicks in the middle of the run, there is a message
    await page.mouse.click(box.x + box.width / 2, box.y + box.height / 2);
    await until(page, () => document.querySelector("#content pre"));
    await picture(page, "recording");
    await page.locator("#when").fill("100");
    const early = await page.evaluate(() => document.querySelectorAll("#ring .heard").length);
    await page.locator("#when").fill("1000");
    const late = await page.evaluate(() => document.querySelectorAll("#ring .heard").length);
    assert(early < late && late === 100, `${early} and ${late} nodes have heard the message`);
  },
};

// Lets the page see a cluster of this size. One node answers for all, and its answers about members and about the way of a message are
// repeated for the others. The page does the same work as with real ones, which would take the processor time that it needs.
async function multiply(page, url, count) {
  const { sid: own } = await (await page.request.get(`${url}dashboard/session`)).json();
  const names = Array.from({ length: count }, (_, index) => (0x10000 + ((index * 0x9e37) % 0xf0000)).toString(16));
  names[0] = own;
  const answered = async (route) => {
    const [base, path] = route.request().url().split("/dashboard/on/");
    const [, gid, service, method] = path.split("/");
    // unlike a browser, this does not try again by itself when the node has just closed an idle connection
    const response = await route.fetch({ url: `${base}/dashboard/on/${own}/${gid}/${service}/${method}`, maxRetries: 3 });
    const [error, value] = await response.json();
    const [key, mid] = JSON.parse(route.request().postData());
    const each = (make) => Object.fromEntries(names.map((sid, index) => [sid, make(index)]));
    let answer = value;
    // a call that failed is answered as it is
    const said = value && value[own];
    if (service === "membership" && said) answer = each((index) => ({ ...value[own], port: value[own].port + index }));
    if (key === "groups" && gid === "local") answer = { ...value, all: count };
    if (key === "rumors" && mid && said?.length) {
      const [heard] = said;
      // each tells three others, and each step takes 5 ms
      const hop = (index) => (index ? 1 + hop(Math.floor((index - 1) / 3)) : 0);
      const hearing = (index) => ({ ...heard, hop: hop(index), from: names[Math.floor((index - 1) / 3)], at: heard.at + 5 * hop(index) });
      answer = each((index) => [index ? hearing(index) : heard]);
    }
    await route.fulfill({ response, json: [error, answer] });
  };
  // the test can end while the page waits for an answer
  await page.route("**/dashboard/on/**", (route) => answered(route).catch(() => {}));
}

// Runs in the page. Keeps the largest number of operations on the document and the canvas between two frames in `mostOperations`.
function countOperations() {
  let operations = 0;
  const counted = (original) =>
    function (...given) {
      operations++;
      return original.apply(this, given);
    };
  for (const { prototype } of [Node, Element, Document, DOMTokenList, CanvasRenderingContext2D]) {
    for (const [name, property] of Object.entries(Object.getOwnPropertyDescriptors(prototype))) {
      if (name === "constructor" || !property.configurable) continue;
      if (typeof property.value === "function") property.value = counted(property.value);
      if (property.set) property.set = counted(property.set);
      Object.defineProperty(prototype, name, property);
    }
  }
  window.mostOperations = 0;
  const frame = () => {
    window.mostOperations = Math.max(window.mostOperations, operations);
    operations = 0;
    requestAnimationFrame(frame);
  };
  frame();
}

async function run() {
  const browser = await chromium.launch({ executablePath: browserPath });
  try {
    const page = await browser.newPage({ viewport: { width: 1440, height: 900 } });
    page.setDefaultTimeout(PATIENCE);
    const errors = [];
    page.on("pageerror", (error) => errors.push(error.stack));
    page.on("console", (message) => {
      const isExpected = isNodeAway && message.text().includes("net::ERR_");
      if (["error", "warning"].includes(message.type()) && !isExpected) errors.push(message.text());
    });
    try {
      await tests[test](page, ...given);
    } catch (error) {
      await picture(page, "error");
      errors.push(error.stack);
    }
    assert(!errors.length, errors.join("\n"));
  } finally {
    await browser.close();
  }
}

// some calls on a browser that hangs have no limit of their own
const late = () => {
  console.error(`the browser has not finished within ${4 * PATIENCE} ms`);
  process.exit(1);
};
setTimeout(late, 4 * PATIENCE).unref();

run().catch((error) => {
  console.error(error.message);
  process.exit(1);
});
