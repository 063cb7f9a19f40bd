// Users of the example `rooms`: node rooms.js BROWSER URL [URL PID]…
// Each further process gets SIGTERM in turn, and is started again by the test. With PICTURES set to a folder, it leaves a picture there.

const assert = require("node:assert/strict");
const { chromium } = require("playwright-core");

const [browserPath, first, ...others] = process.argv.slice(2);

const isConnected = (page) => page.waitForSelector('#state:has-text("Connected")');
const hears = (page, line) => page.getByText(line, { exact: true }).waitFor();
const linesOf = (page) => page.locator("#lines li").evaluateAll((lines) => lines.map((line) => `${line.value} ${line.textContent}`));

async function enter(browser, url, who, room) {
  const page = await browser.newPage({ viewport: { width: 800, height: 640 } });
  page.setDefaultTimeout(60_000);
  await page.goto(url);
  await page.fill("#who", who);
  await page.fill("#room", room);
  await page.keyboard.press("Enter");
  await isConnected(page);
  return page;
}

async function say(page, text) {
  await page.fill("#text", text);
  await page.keyboard.press("Enter");
}

async function talk(browser) {
  const ada = await enter(browser, first, "ada", "a/b c");
  const dan = await enter(browser, first, "dan", "lobby");
  const said = ["1 ada: <b>hello</b>"];
  await say(ada, "<b>hello</b>");
  await hears(ada, "ada: <b>hello</b>");
  for (let index = 0; index < Math.max(others.length, 1); index += 2) {
    const [url = first, pid] = others.slice(index);
    const ben = await enter(browser, url, "ben", "a/b c");
    await hears(ben, "ada: <b>hello</b>");
    if (pid) {
      const reconnects = ben.waitForEvent("websocket");
      process.kill(Number(pid), "SIGTERM");
      await reconnects;
      await isConnected(ben);
    }
    await say(ben, `back ${index}`);
    said.push(`${said.length + 1} ben: back ${index}`);
    await Promise.all([hears(ada, `ben: back ${index}`), hears(ben, `ben: back ${index}`)]);
    assert.deepEqual(await linesOf(ben), said);
  }
  assert.deepEqual(await linesOf(ada), said);
  assert.deepEqual(await linesOf(dan), []);
  if (process.env.PICTURES) await ada.screenshot({ path: `${process.env.PICTURES}/rooms.png` });
  const foreign = await fetch(`${first}socket?who=eve&room=lobby`, { headers: { origin: "http://elsewhere.test" } });
  assert.equal(foreign.status, 403);
}

async function run() {
  const browser = await chromium.launch({ executablePath: browserPath });
  try {
    await talk(browser);
  } finally {
    await browser.close();
  }
}

run().catch((error) => {
  console.error(error);
  process.exit(1);
});
