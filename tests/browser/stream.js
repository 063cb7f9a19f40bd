// A page follows a topic through nginx while its node restarts: node stream.js BROWSER PROXY ORIGIN PID COMMAND
// The page is of another origin, whose server is this script.

const assert = require("node:assert/strict");
const { spawn } = require("node:child_process");
const { createServer } = require("node:http");
const { chromium } = require("playwright-core");

const [browserPath, proxy, origin, pid, restart] = process.argv.slice(2);

async function follow(browser) {
  const page = await browser.newPage();
  page.setDefaultTimeout(60_000);
  await page.goto(origin);
  await page.evaluate((proxy) => {
    const events = new EventSource(`${proxy}/chat/topics/subscribe?topic=room&whenSlow=gap`);
    window.seen = [];
    for (const name of ["subscribed", "gap", "message"]) {
      events.addEventListener(name, ({ data }) => window.seen.push(JSON.parse(data).message ?? name));
    }
    const request = (text) => ({ method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(["room", text]) });
    window.say = async (text) => (await fetch(`${proxy}/chat/topics/publish`, request(text))).json();
  }, proxy);
  const has = (count) => page.waitForFunction((count) => window.seen.length >= count, count);
  await has(1);
  assert.deepEqual(await page.evaluate(() => window.say("one")), [null, null]);
  await has(2);

  // only nginx answers the next request
  const away = page.waitForResponse((response) => response.url().includes("subscribe") && !response.headers()["cache-control"]);
  process.kill(Number(pid), "SIGTERM");
  await away;
  const [program, ...options] = JSON.parse(restart);
  const restarted = spawn(program, [...options, "--end-with-stdin"], { stdio: ["pipe", "ignore", "inherit"] });
  await has(4);
  await page.evaluate(() => window.say("two"));
  await has(5);
  assert.deepEqual(await page.evaluate(() => window.seen), ["subscribed", "one", "gap", "subscribed", "two"]);
  restarted.kill();
}

async function run() {
  const server = createServer((_, response) => response.setHeader("content-type", "text/html").end("<p>a page</p>"));
  server.listen(Number(new URL(origin).port), "127.0.0.1");
  const browser = await chromium.launch({ executablePath: browserPath });
  try {
    await follow(browser);
  } finally {
    await browser.close();
    server.close();
  }
}

run().catch((error) => {
  console.error(error);
  process.exit(1);
});
