// Two users of the chat on two nodes, and a third whose node is killed: node chat.js BROWSER URL URL URL PID
// With PICTURES set to a folder, it leaves a picture of the page there.

const assert = require("node:assert/strict");
const { chromium } = require("playwright-core");

const [browserPath, first, second, third, pid] = process.argv.slice(2);

async function enter(browser, url, who, room) {
  const page = await browser.newPage({ viewport: { width: 800, height: 640 } });
  page.setDefaultTimeout(60_000);
  await page.goto(url);
  await page.fill("#who", who);
  await page.fill("#room", room);
  await page.keyboard.press("Enter");
  await page.waitForSelector(`#present:has-text("${who}")`);
  return page;
}

async function say(page, text) {
  await page.fill("#text", text);
  await page.keyboard.press("Enter");
}

const sees = (page, present) => page.waitForSelector(`#present:text-is("${present}")`);
const hears = (page, line) => page.getByText(line, { exact: true }).waitFor();

async function chat(browser) {
  const ada = await enter(browser, first, "ada", "lobby");
  const ben = await enter(browser, second, "ben", "lobby");
  await enter(browser, third, "cleo", "lobby");
  const dan = await enter(browser, second, "dan", "a/b c");
  await Promise.all([sees(ada, "ada, ben, bot, cleo"), sees(ben, "ada, ben, bot, cleo"), sees(dan, "dan")]);

  await say(ada, "<b>hello</b>");
  await hears(ben, "ada: <b>hello</b>");
  process.kill(Number(pid), "SIGKILL");
  await say(ben, "still here");
  await hears(ada, "ben: still here");
  await Promise.all([sees(ada, "ada, ben, bot"), sees(ben, "ada, ben, bot")]);

  await say(ada, "ping");
  await Promise.all([hears(ada, "bot: pong"), hears(ben, "bot: pong")]);
  const lines = await ada.locator("#said li").allTextContents();
  assert.deepEqual(lines, ["ada: <b>hello</b>", "ben: still here", "ada: ping", "bot: pong"]);
  assert.equal(await dan.locator("#said li").count(), 0);
  if (process.env.PICTURES) await ada.screenshot({ path: `${process.env.PICTURES}/chat.png` });
  await ben.close();
  await sees(ada, "ada, bot");
}

// A browser opens at most six connections of HTTP to a host, for all its tabs.
async function tabs(browser) {
  const context = await browser.newContext({ viewport: { width: 200, height: 100 } });
  context.setDefaultTimeout(60_000);
  const pages = [];
  for (let index = 0; index < 7; index++) {
    pages.push(await context.newPage());
    await pages[index].goto(`${first}?room=tabs&who=${index}`);
  }
  await sees(pages[6], "0, 1, 2, 3, 4, 5, 6");
  await say(pages[6], "hello");
  await Promise.all(pages.map((page) => hears(page, "6: hello")));
  const foreign = await fetch(`${first}rooms/tabs?who=eve`, { headers: { origin: "http://elsewhere.test" } });
  assert.equal(foreign.status, 403);
}

async function run() {
  const browser = await chromium.launch({ executablePath: browserPath });
  try {
    await chat(browser);
    await tabs(browser);
  } finally {
    await browser.close();
  }
}

run().catch((error) => {
  console.error(error);
  process.exit(1);
});
